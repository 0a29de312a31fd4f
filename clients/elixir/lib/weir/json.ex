defmodule Weir.JSON do
  @moduledoc """
  The fallback JSON library. To use another, such as `Jason` or Elixir's `JSON`:

      config :weir, :json_library, Jason

  A library needs `decode!/1` and `encode_to_iodata!/1`.
  """

  @escapes Enum.zip(~C("\/bfnrt), ~c("\\/\b\f\n\r\t))

  @doc "Returns the configured library."
  @spec library() :: module()
  def library, do: Application.get_env(:weir, :json_library, __MODULE__)

  @doc """
  Encodes a term, or raises `ArgumentError`. Dates and times become ISO 8601 strings, and other
  structs become objects.
  """
  @spec encode_to_iodata!(term()) :: iodata()
  def encode_to_iodata!(term), do: encode(term)

  defp encode(nil), do: "null"
  defp encode(term) when is_boolean(term) or is_number(term), do: to_string(term)
  defp encode(atom) when is_atom(atom), do: encode(Atom.to_string(atom))
  defp encode(text) when is_binary(text), do: [?", escape(text, text, 0), ?"]
  defp encode(list) when is_list(list), do: [?[, Enum.map_intersperse(list, ?,, &encode/1), ?]]

  defp encode(%module{} = time) when module in [Date, DateTime, NaiveDateTime, Time],
    do: encode(module.to_iso8601(time))

  defp encode(%module{} = struct) when module != MapSet, do: encode(Map.from_struct(struct))

  defp encode(map) when is_map(map) and not is_struct(map),
    do: [?{, Enum.map_intersperse(map, ?,, &encode_member/1), ?}]

  defp encode(term), do: raise(ArgumentError, "cannot encode #{inspect(term)} as JSON")

  defp encode_member({key, value}), do: [encode(to_string(key)), ?:, encode(value)]

  # The first `size` bytes of `run` need no escape.
  defp escape(<<byte, rest::binary>>, run, size) when byte in ~C("\\),
    do: [binary_part(run, 0, size), ?\\, byte | escape(rest, rest, 0)]

  defp escape(<<byte, rest::binary>>, run, size) when byte in 0x20..0x7F,
    do: escape(rest, run, size + 1)

  defp escape(<<byte, rest::binary>>, run, size) when byte < 0x20,
    do: [binary_part(run, 0, size), "\\u00", Base.encode16(<<byte>>) | escape(rest, rest, 0)]

  defp escape(<<char::utf8, rest::binary>>, run, size),
    do: escape(rest, run, size + byte_size(<<char::utf8>>))

  defp escape(<<>>, run, _size), do: [run]
  defp escape(_, _, _), do: raise(ArgumentError, "cannot encode invalid UTF-8 as JSON")

  @doc """
  Decodes a document, or raises `ArgumentError`.

      iex> Weir.JSON.decode!(~s({"eggs": [3, null]}))
      %{"eggs" => [3, nil]}
  """
  @spec decode!(binary()) :: term()
  def decode!(text) do
    {value, rest} = value(skip(text))
    if skip(rest) == "", do: value, else: unexpected(rest)
  end

  defp value("\"" <> rest), do: string(rest, rest, 0, [])
  defp value("{" <> rest), do: object(skip(rest), [])
  defp value("[" <> rest), do: array(skip(rest), [])
  defp value("null" <> rest), do: {nil, rest}
  defp value("true" <> rest), do: {true, rest}
  defp value("false" <> rest), do: {false, rest}

  defp value(text) do
    case Regex.run(~r/\A-?(?:0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?/, text) do
      [digits] -> {String.to_integer(digits), String.replace_prefix(text, digits, "")}
      [_ | _] -> with :error <- Float.parse(text), do: unexpected(text)
      nil -> unexpected(text)
    end
  end

  defp object("}" <> rest, []), do: {%{}, rest}

  defp object("\"" <> text, members) do
    {key, rest} = string(text, text, 0, [])
    {value, rest} = rest |> skip() |> colon() |> value()
    members = [{key, value} | members]

    case skip(rest) do
      "," <> rest -> object(skip(rest), members)
      "}" <> rest -> {Map.new(Enum.reverse(members)), rest}
      rest -> unexpected(rest)
    end
  end

  defp object(text, _members), do: unexpected(text)

  defp colon(":" <> rest), do: skip(rest)
  defp colon(text), do: unexpected(text)

  defp array("]" <> rest, []), do: {[], rest}

  defp array(text, values) do
    {value, rest} = value(text)

    case skip(rest) do
      "," <> rest -> array(skip(rest), [value | values])
      "]" <> rest -> {Enum.reverse([value | values]), rest}
      rest -> unexpected(rest)
    end
  end

  # The string so far is `done`, followed by the first `size` bytes of `run`.
  defp string("\"" <> rest, run, size, []), do: {binary_part(run, 0, size), rest}

  defp string("\"" <> rest, run, size, done),
    do: {IO.iodata_to_binary([done, binary_part(run, 0, size)]), rest}

  defp string("\\" <> rest, run, size, done) do
    {char, rest} = unescape(rest)
    string(rest, rest, 0, [done, binary_part(run, 0, size), <<char::utf8>>])
  end

  defp string(<<byte, rest::binary>>, run, size, done) when byte in 0x20..0x7F,
    do: string(rest, run, size + 1, done)

  defp string(<<char::utf8, rest::binary>>, run, size, done) when char > 0x7F,
    do: string(rest, run, size + byte_size(<<char::utf8>>), done)

  defp string(text, _run, _size, _done), do: unexpected(text)

  for {letter, char} <- @escapes do
    defp unescape(<<unquote(letter), rest::binary>>), do: {unquote(char), rest}
  end

  defp unescape(<<?u, hex::binary-4, rest::binary>>), do: utf16(hex, rest)
  defp unescape(text), do: unexpected(text)

  defp utf16(hex, rest) do
    case {Base.decode16(hex, case: :mixed), rest} do
      {{:ok, <<char::utf16>>}, _} -> {char, rest}
      {{:ok, <<_high::16>>}, <<"\\u", low::binary-4, rest::binary>>} -> utf16(hex <> low, rest)
      _ -> unexpected(hex)
    end
  end

  defp skip(<<byte, rest::binary>>) when byte in ~c( \t\r\n), do: skip(rest)
  defp skip(text), do: text

  @spec unexpected(binary()) :: no_return()
  defp unexpected(text),
    do: raise(ArgumentError, "invalid JSON at #{inspect(binary_slice(text, 0, 20))}")
end
