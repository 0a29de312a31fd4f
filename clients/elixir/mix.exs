defmodule Weir.MixProject do
  use Mix.Project

  def project do
    [
      app: :weir,
      version: "2.0.0",
      elixir: "~> 1.14",
      description: "A client for weir, a clustered event stream server"
    ]
  end

  def application do
    [extra_applications: [:crypto, :logger, :public_key, :ssl]]
  end
end
