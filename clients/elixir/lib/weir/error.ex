defmodule Weir.Error do
  @moduledoc """
  A failed call. After these two values of `:reason`, the events are or may be stored:

    * `:unknown_outcome` - the answer was lost. If `:key` is set, repeat the call with it
    * `:not_replicated` - they are stored as `:produced` says, but on too few nodes so far

  After all others, the call has stored no events:

    * `:unavailable` - no node has served the request in time
    * `:version_conflict` - the namespace is at `:version`
    * `:conflict` - the request contradicts the state of a namespace or subscription
    * `:gone` - events were removed before they were read
    * `:lease_lost` - the job is, or will be, delivered again
    * `:denied` - the token is missing, invalid, or lacks a right
    * `:no_token` - the token function has failed
    * `:bad_request`, `:not_found`, `:needs_upgrade`, `:other`

  `:part` is the index of a transaction's failed part, from 0. `:status` and `:problem` are the
  HTTP status and the JSON document of the node's answer, if there was one. `:detail_code`
  tells apart some cases of one reason, such as `"unknown_token"`.
  """

  defexception [
    :reason,
    :message,
    :status,
    :detail_code,
    :key,
    :produced,
    :version,
    :part,
    :namespace,
    problem: %{}
  ]

  @type reason ::
          :unknown_outcome
          | :not_replicated
          | :unavailable
          | :version_conflict
          | :conflict
          | :gone
          | :lease_lost
          | :denied
          | :no_token
          | :bad_request
          | :not_found
          | :needs_upgrade
          | :other

  @type t :: %__MODULE__{
          reason: reason(),
          message: String.t(),
          status: pos_integer() | nil,
          detail_code: String.t() | nil,
          key: String.t() | nil,
          produced: Weir.Produced.t() | nil,
          version: non_neg_integer() | nil,
          part: non_neg_integer() | nil,
          namespace: binary() | nil,
          problem: map()
        }

  @doc false
  @spec from_problem(map(), pos_integer() | nil) :: t()
  def from_problem(%{"type" => "urn:weir:" <> type, "detail" => detail} = problem, status) do
    newer = !problem["detail_code"] && find_newer_feature(detail)
    problem = with_detail_code(problem)

    error = %__MODULE__{
      reason: reason(type, status),
      message: String.replace(detail, "on-gone=continue", "on_gone: :continue"),
      status: status,
      detail_code: problem["detail_code"],
      version: problem["version"],
      part: problem["part"],
      namespace: Weir.Codec.bytes(problem["namespace"]),
      problem: problem
    }

    if newer, do: too_old(error, newer), else: error
  end

  # A proxy's page may quote the request with its token, so the message leaves it out.
  def from_problem(_page, status),
    do: %__MODULE__{
      reason: :other,
      status: status,
      message: "HTTP status #{status}, and not from weir"
    }

  # Tells a path that the node lacks from a missing timer or subscription.
  @doc false
  @spec explain_unknown_path(t()) :: t()
  def explain_unknown_path(%{message: "there is nothing at this path" <> _} = error),
    do: too_old(error, "unknown path")

  def explain_unknown_path(error), do: error

  # Nodes up to 1.1.0 lack timers, and the newer options of queues.
  defp find_newer_feature(detail) do
    refusal =
      ~r/unknown (?:parameter '(?:delay|at|attr-any|paused|rate)'|key "(?:delay|at|cancel)")/

    with [words] <- Regex.run(refusal, detail), do: words
  end

  defp too_old(error, cause) do
    message = "this node is too old for this call (#{cause}): upgrade weir on all nodes"
    %{error | reason: :needs_upgrade, message: message}
  end

  # Nodes up to 1.1.0 send no detail code. No other module looks into the text of a node's error.
  defp with_detail_code(%{"detail_code" => _} = problem), do: problem
  defp with_detail_code(problem), do: Map.merge(problem, released_members(problem))

  defp released_members(%{"maybe" => true}), do: %{"detail_code" => "maybe_gone"}

  defp released_members(%{"detail" => "this node needs a token" <> _}),
    do: %{"detail_code" => "needs_token"}

  defp released_members(%{"detail" => "this token is not valid here" <> _}),
    do: %{"detail_code" => "unknown_token"}

  defp released_members(%{"detail" => "unknown parameter '" <> name}),
    do: %{"detail_code" => "unknown_parameter", "parameter" => String.trim_trailing(name, "'")}

  defp released_members(_problem), do: %{}

  defp reason("version_conflict", _status), do: :version_conflict
  defp reason("gone", _status), do: :gone
  defp reason("lease_lost", _status), do: :lease_lost
  defp reason("needs_upgrade", _status), do: :needs_upgrade
  defp reason(_type, status) when status in [400, 413, 431], do: :bad_request
  defp reason(_type, status) when status in [401, 403], do: :denied
  defp reason(_type, 404), do: :not_found
  defp reason(_type, 409), do: :conflict
  defp reason(_type, _status), do: :other
end
