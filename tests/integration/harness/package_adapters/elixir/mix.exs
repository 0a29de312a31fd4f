defmodule Adapter.MixProject do
  use Mix.Project

  def project do
    [app: :adapter, version: "0.0.0", deps: [{:weir, path: "../../../../../clients/elixir"}]]
  end

  def application, do: [extra_applications: [:logger]]
end
