defmodule Weir.TLS do
  @moduledoc false
  # The options with which `:ssl` verifies a node. Its own defaults verify nothing before OTP 26.

  @spec options(keyword(), :inet.ip_address() | charlist()) :: keyword()
  def options(given, host) do
    match = [match_fun: :public_key.pkix_verify_hostname_match_fun(:https)]

    trust =
      if given[:cacerts] || given[:cacertfile], do: [], else: [cacerts: system_certificates()]

    verify =
      if given[:verify] == :verify_none,
        do: [],
        else: [verify_fun: {&verify/3, {given, host, match}}]

    Keyword.merge(
      [verify: :verify_peer, customize_hostname_check: match] ++ trust ++ verify,
      given
    )
  end

  defp system_certificates do
    :public_key.cacerts_get()
  catch
    :error, _none_installed -> []
  end

  # Unlike OpenSSL, `:ssl` refuses a self-signed certificate even if it is among the trusted ones.
  defp verify(certificate, {:bad_cert, :selfsigned_peer} = reason, {given, host, match} = state) do
    name = if is_tuple(host), do: [ip: host], else: [dns_id: host]

    with der when is_binary(der) <-
           Enum.find(trusted(given), &(:public_key.pkix_decode_cert(&1, :otp) == certificate)),
         {:ok, _} <- :public_key.pkix_path_validation(der, [der], []),
         true <- :public_key.pkix_verify_hostname(certificate, name, match) do
      {:valid, state}
    else
      _ -> {:fail, reason}
    end
  end

  defp verify(_certificate, {:bad_cert, _} = reason, _state), do: {:fail, reason}
  defp verify(_certificate, {:extension, _}, state), do: {:unknown, state}
  defp verify(_certificate, valid, state) when valid in [:valid, :valid_peer], do: {:valid, state}

  defp trusted(given) do
    case given[:cacertfile] do
      nil -> Enum.filter(given[:cacerts] || [], &is_binary/1)
      path -> for {:Certificate, der, _} <- :public_key.pem_decode(File.read!(path)), do: der
    end
  end
end
