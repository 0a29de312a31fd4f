// The types that all modules share, most of them answers of docs/http.md. Only the type checker
// reads this file.

/** @typedef {Node | string | false | null | undefined} Child */
/** @typedef {Record<string, string | number | string[]>} Query */
/** @typedef {"good" | "warn" | "bad" | "quiet"} Tone */

/**
 * @typedef {object} View
 * @property {() => Child[]} draw returns the content for the current state
 * @property {(parameters: URLSearchParams) => void} [navigate] is called for each new address
 * @property {() => Record<string, string>} [fields] the texts that its inputs get at a new address
 * @property {() => void} [close] ends the view's requests
 */

/**
 * A token with few rights gets only the keys that are not optional here.
 * @typedef {object} NodeStatus
 * @property {string} version
 * @property {number} uptime_seconds
 * @property {{name: string}} cluster
 * @property {{actor: number}} node
 * @property {string[]} [alarms]
 * @property {number} [events]
 * @property {number} [bytes]
 * @property {number} [namespaces]
 * @property {number} [connections]
 * @property {number} [devices]
 * @property {number} [memory_bytes]
 * @property {number} [resident_bytes]
 * @property {number} [disk_used_bytes]
 * @property {number} [disk_free_bytes]
 */

/**
 * @typedef {object} Member
 * @property {number} actor
 * @property {string} state
 * @property {boolean} is_self
 * @property {boolean} is_connected
 * @property {boolean} is_encrypted
 * @property {string} address
 * @property {string} version
 * @property {number | null} lag_ms null: unknown
 * @property {string} verified
 * @property {{code: string, text: string}[] | null} alarms null: unknown
 */

/**
 * @typedef {object} ClusterStatus
 * @property {{actor: number}} node
 * @property {number} format
 * @property {boolean} may_produce
 * @property {string} why_not
 * @property {string} why_no_leader
 * @property {number | null} leader
 * @property {number[]} voters
 * @property {Member[]} members
 */

/**
 * @typedef {object} StoredEvent
 * @property {string} id
 * @property {string} namespace
 * @property {string} timestamp
 * @property {string | null} parent
 * @property {Record<string, unknown> | null} attributes
 * @property {string} [data]
 * @property {string} [data_base64]
 * @property {number} [number]
 * @property {number} [ttl_ms]
 */

/**
 * @typedef {Omit<StoredEvent, "timestamp" | "number"> &
 *   {due: string, numbered: boolean, cut?: boolean}} Timer
 */

/** @typedef {{key: string, value?: string, value_base64?: string}} Match */

/** @typedef {{mark: string, detail?: string, names?: string}} Mark */

/**
 * @typedef {object} NamespaceRow
 * @property {string} namespace
 * @property {number} events
 * @property {number} bytes
 * @property {{id: string, timestamp: string}} last
 * @property {number} [version]
 * @property {boolean} [at_most]
 */

/**
 * @typedef {object} NamespaceTotal
 * @property {number} namespaces
 * @property {number} events
 * @property {number} bytes
 * @property {string} [last_timestamp]
 * @property {boolean} [at_most]
 */

/**
 * The keys that only a policy from before format 5 has.
 * @typedef {Pick<Policy, "skips_leading_dots" | "reaches_links">} DotRule
 */

/**
 * @typedef {object} Policy
 * @property {string} pattern
 * @property {boolean} [skips_leading_dots]
 * @property {boolean} [reaches_links]
 * @property {number | null} age_ms
 * @property {number | null} events
 * @property {number | null} bytes
 * @property {number | null} last
 * @property {string[]} [done_by]
 * @property {number | null} [keep_ms]
 * @property {number} [keep_after_done_ms]
 * @property {string} [obstacle]
 */

/**
 * @typedef {object} Consumer
 * @property {string} client
 * @property {number} number
 * @property {number} actor
 * @property {number} in_flight
 * @property {number} attached_ms
 */

/**
 * Numbers are null while no node coordinates the subscription.
 * @typedef {object} Subscription
 * @property {string} name
 * @property {string[]} patterns
 * @property {string[]} names
 * @property {Match[]} attributes
 * @property {Match[]} any_attributes
 * @property {boolean} paused
 * @property {string | null} rate
 * @property {string | null} not_before
 * @property {number} attempts
 * @property {number} ack_wait_ms
 * @property {number} retry_delay_ms
 * @property {number | null} lag_events
 * @property {number | null} lag_ms
 * @property {number | null} consumers
 * @property {number | null} in_flight
 * @property {number | null} delayed
 * @property {number | null} parked
 * @property {Consumer[]} [attached]
 */

/**
 * Unknown numbers are null.
 * @typedef {object} Follower
 * @property {string} name
 * @property {string} kind
 * @property {string} state
 * @property {boolean} stalled
 * @property {number | null} lag_events
 * @property {boolean} lag_at_least
 * @property {number | null} lag_ms
 * @property {number | null} heard_ago_ms
 * @property {number | null} parked
 * @property {boolean} parked_at_least
 * @property {number} skipped
 * @property {string | null} reason
 */

/**
 * @typedef {Partial<Record<"produce" | "read" | "consume" | "trim", string[]> &
 *   Record<"admin" | "monitor" | "delegate" | "url", boolean>>} Rights
 */
/** @typedef {Rights & {name: string, expires: string | null}} Token */

/**
 * @typedef {{kind: "source", name: string, issuer?: string, audience?: string, key_ids?: string[],
 *   fixed_keys?: boolean}} LoginSource
 */
/** @typedef {Token & {kind: "rule", source: string, claims: string[]}} LoginRule */
/** @typedef {{kind: "block", source: string, login: string, expires: string | null}} LoginBlock */
