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
  # This is not a missing event or subscription, but the node has no detail code to say so.
  def from_problem(%{"detail" => "there is nothing at this path" <> _} = problem, 404) do
    cause = "this node is too old for this call (unknown path)"
    message = "#{cause}: upgrade weir on all nodes, or check the URL"
    %__MODULE__{reason: :needs_upgrade, message: message, status: 404, problem: problem}
  end

  def from_problem(%{"type" => "urn:weir:" <> type, "detail" => detail} = problem, status) do
    %__MODULE__{
      reason: reason(type, status),
      message: String.replace(detail, "on-gone=continue", "on_gone: :continue"),
      status: status,
      detail_code: problem["detail_code"],
      version: problem["version"],
      part: problem["part"],
      namespace: Weir.Codec.bytes(problem["namespace"]),
      problem: problem
    }
  end

  # A proxy's page may quote the request with its token, so the message leaves it out.
  def from_problem(_page, status),
    do: %__MODULE__{
      reason: :other,
      status: status,
      message: "HTTP status #{status}, and not from weir"
    }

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
