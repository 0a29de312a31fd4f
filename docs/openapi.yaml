openapi: 3.1.0
info:
  title: weir
  version: "1"
  description: |-
    The reference of a weir node's HTTP/1.1 interface. docs/http.md is the guide, and docs/limits.md
    has the sizes. Every GET also works as HEAD. Unknown parameters are errors, but answers may gain
    fields in later versions. The response Problem lists the errors.

    **Who may connect.** Other machines and proxies (HTTP/1.0 counts as one) need `weir access on`
    or the setting `http: open`. A web page must be in `http_origins`, with or without the ports 80
    and 443, and may then read every answer. A page from a file cannot connect. Without a token,
    Host must be an IP address, a name without dots, or a name in `advertise` or `http_names`; this
    prevents DNS rebinding. An administrator has such a token or uses the socket in the data
    directory, even while access is off.

    **The cluster.** Every answer has the cluster's uuid in Weir-Cluster, or `none` while the node
    has no cluster or no events. Any request may send that uuid as If-Weir-Cluster. A node of
    another cluster, also of a restored one, then answers 421 before it does anything else, and a
    node that has not joined yet answers 503. A proxy that answers CORS preflights itself must allow
    If-Weir-Cluster and expose Weir-Cluster. The JavaScript package needs that only with its option
    `cluster`; otherwise a page of another origin compares /status at most a second before a
    request. Such a proxy should also allow and expose Weir-Last-Id, on all paths: the package
    sends that header only if /status accepts it. It should expose Weir-Warning too.

    **The node.** Every answer has the node's uuid in Weir-Node. Any request may send a uuid as
    If-Weir-Node. Another node then answers 421, and does nothing. A client learns in this way that
    an address is a balancer. A proxy that answers preflights should expose Weir-Node, and allow
    If-Weir-Node and Weir-Tag.

    **Other If- headers** get 501, and nothing is stored. A GET accepts those that the full answer
    satisfies: If-Modified-Since, If-Range, `If-Match: *`, and If-None-Match with entity tags.

    **Syntax.** The requests of a connection are answered in turn. Trailers are ignored. Malformed
    chunked encoding gets 400 and ends the connection. In Accept, q=0 excludes a type, and other
    weights are ignored. Blanks after a header's value are ignored, but a tab after Content-Length
    or Transfer-Encoding may get 400. Answers other than raw data are UTF-8, with U+0085, U+2028 and
    U+2029 escaped, because some libraries end a line at them.
servers:
  - url: /
security: [{bearer: []}, {basic: []}, {}]

paths:
  /events:
    get:
      operationId: readEvents
      summary: Read the events that match the patterns, or all events
      security: &with_url_token [{bearer: []}, {basic: []}, {url: []}, {}]
      parameters: &read_parameters
        - $ref: "#/components/parameters/patterns"
        - $ref: "#/components/parameters/from"
        - $ref: "#/components/parameters/since"
        - $ref: "#/components/parameters/from-number"
        - $ref: "#/components/parameters/attr"
        - $ref: "#/components/parameters/attr-any"
        - $ref: "#/components/parameters/not-before"
        - $ref: "#/components/parameters/order"
        - $ref: "#/components/parameters/limit"
        - $ref: "#/components/parameters/data"
        - $ref: "#/components/parameters/linearizable"
        - $ref: "#/components/parameters/lastId"
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
        - {name: follow, in: query, description: Go on with new events., schema: {type: boolean}}
        - {name: cursors, in: query, description: Give each event a cursor., schema: {type: boolean}}
        - name: last
          in: query
          description: Start this many events before the end.
          schema: {type: integer, minimum: 1, maximum: 65536}
        - name: until-final
          in: query
          description: >-
            Follow, and end after the first selected event with the attribute final=true.
            Server-sent events then have an event `end`, and a reconnect gets 204. Any other end
            cuts the answer off. Not with limit, before, until, latest or backwards, nor with raw
            over HTTP/1.0. A beginning that is certainly gone gives 410.
          schema: {type: boolean}
        - name: until
          in: query
          description: >-
            End before this time, written as for since, or with this event. The id need not exist.
            Not with follow.
          schema: {type: string, examples: [today, "2026-11-21T10:00:00Z", "1042.1"]}
        - name: before
          in: query
          description: >-
            End before this event. Together with last, it pages backward. The id need not exist. Not
            with follow.
          schema: {$ref: "#/components/schemas/Id"}
        - name: latest
          in: query
          description: Only the event with the highest id of each namespace.
          schema: {type: boolean}
        - name: safe-points
          in: query
          description: >-
            A mark safe after about so many events, and whenever no more are waiting. Only for
            application/x-ndjson, and not with latest or backwards.
          schema: {type: integer, minimum: 1, maximum: 2147483647}
        - name: heartbeat
          in: query
          description: The time between heartbeats, from 100ms to 15s.
          schema: {type: string, default: 15s, examples: [1s]}
        - name: parent
          in: query
          description: Only events with this parent.
          schema: {$ref: "#/components/schemas/Id"}
        - name: on-gone
          in: query
          description: |-
            Fail with 410 at removed events, or continue with a notice.

            The cursor of a 410 skips only the removed events. It is missing if the node cannot make
            one, as in a read by number. An answer that has begun ends with the mark error instead,
            whose cursor is before the removed events. A read that starts at the beginning, the end,
            a time or the last events ignores earlier removals, and so do reads from its cursors.

            A read by number is told exactly when a number up to its limit or end is missing, even
            if a filter might have dropped that event. The 410 names the first gap. A new read from
            its first_remaining_number skips the events before the gap, while continue delivers
            them.
          schema: {type: string, enum: [fail, continue], default: fail}
        - name: on-restore
          in: query
          description: Fail with 400 if a cursor is ahead of the backup that was restored, or continue.
          schema: {type: string, enum: [fail, continue], default: fail}
        - name: backwards
          in: query
          description: >-
            Read the numbered events of one namespace, newest first. It starts at from-number or the
            version. The answer has no cursors, so continue with a lower from-number. It takes
            limit, on-gone and wait-for, but no other start, order or filter, and does not come as
            server-sent events. Its notices have names, first_number and last_number, and its 410
            has no first_remaining_number.
          schema: {type: boolean}
        - name: raw
          in: query
          description: >-
            Send only the data of the events, back to back; 404 if there are none. Accept is
            ignored. The headers are those that /event/{id} gives for the first event, so with
            follow the answer begins only with that event. There are no cursors, notices or
            heartbeats, so a quiet answer can time out in the client (300 s in Node.js's fetch).
            After an error the connection ends before the body is complete, which an HTTP/1.0 client
            cannot detect. A blob is checked against its hash, and has a Content-Length in HTTP/1.0.
            Not with backwards, cursors or data.
          schema: {type: boolean}
        - name: lastEventId
          in: query
          description: The same as the header Last-Event-ID, which wins.
          schema: {type: string}
        - name: Last-Event-ID
          in: header
          description: Resume server-sent events after this id.
          schema: {type: string}
      responses: &read_responses
        "200":
          description: |-
            The events, in the format that Accept selects. The default is one object per line.
            application/json does not go with follow, and merges its notices into the field gone.

            Server-sent events have the marks caught-up and gone as events of those types. Skip
            messages with empty data. EventSource gives up after a 410, so add on-gone=continue.
            These libraries are tested through a stop and a crash of the node:

            | library | note |
            |---|---|
            | `eventsource`, `eventsource-client`, `event-source-plus`, `event-source-polyfill`, `launchdarkly-eventsource` (npm); `node-eventsource` (Debian) | |
            | `undici` 7 | version 6 may give up while the node is down |
            | `@microsoft/fetch-event-source` | throw an error in `onclose`, or it does not reconnect after a clean stop |
            | `extended-eventsource` | it reports blocks that only carry a position as messages |
          content:
            application/x-ndjson:
              schema:
                description: Each line is an event or a mark.
                anyOf: [{$ref: "#/components/schemas/Event"}, {$ref: "#/components/schemas/Mark"}]
            application/json:
              schema:
                type: object
                required: [events]
                properties:
                  events: {type: array, items: {$ref: "#/components/schemas/Event"}}
                  cursor: {$ref: "#/components/schemas/Cursor"}
                  gone: {$ref: "#/components/schemas/Gone"}
                  mixed: &skipped {type: boolean, description: A read by number has skipped plain events.}
                  remark: {type: string}
            text/event-stream:
              schema: {type: string}
            "*/*": {}
        "204": {description: Last-Event-ID says that the read is complete.}
        default: &problem {$ref: "#/components/responses/Problem"}
    post:
      operationId: produceEvents
      summary: Store events in the namespace that the parameter or each line names
      security: *with_url_token
      parameters: &produce_parameters
        - $ref: "#/components/parameters/namespace"
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
        - name: attr
          in: query
          description: Attributes of the events, each as KEY=VALUE.
          schema: {type: array, items: {type: string, pattern: "^[^=]+=", examples: [colour=red]}}
        - name: parent
          in: query
          description: The event that these events follow.
          schema: {$ref: "#/components/schemas/Id"}
        - name: final
          in: query
          description: >-
            Give the last event the attribute final=true, for readers with until-final. An empty
            batch stores one empty event.
          schema: {type: boolean}
        - name: ttl
          in: query
          description: >-
            Remove the events after this time, or a little later. A line of JSON can have its own
            ttl_ms. A token needs the right to trim.
          schema: {$ref: "#/components/schemas/Duration"}
        - name: delay
          in: query
          description: >-
            Make a timer of each event, which appears after this time (at most ten years). This
            needs a majority and one namespace. It goes with ttl, which counts from the firing, with
            expect=any and with an idempotency key, but not with replicas, reply or a producer.
          schema: {$ref: "#/components/schemas/Duration"}
        - name: at
          in: query
          description: >-
            Like delay, for a time in RFC 3339, or @ and Unix seconds. A past time fires at once.
          schema: {type: string, examples: ["2026-11-21T10:00:00Z"]}
        - name: replicas
          in: query
          description: >-
            Wait until this many nodes have the events. Without it, a plain produce waits for a
            second node while a nearby member keeps up, and gets 201 with one copy too.
          schema: {type: integer, minimum: 1, maximum: 16}
        - name: expect
          in: query
          description: |-
            Number the events if the namespace is at this version, or any, none (0) or exists (above
            0). Otherwise the status is 412. Its expectation is too_low if there are newer events,
            or too_high. That does not settle an earlier attempt without an answer, which may still
            arrive and succeed.

            A request with expect, an idempotency key or a producer needs a majority of the nodes,
            and never falls back to a plain produce. Its events go to one namespace, and replicas is
            refused. A key with local needs no majority.
          schema: {type: string, pattern: "^(any|none|exists|[0-9]+)$", examples: [any]}
        - name: reply
          in: query
          allowEmptyValue: true
          description: >-
            Wait for the first child of the event in this namespace, and answer with its data.
            Without a value, the namespace is that of the event followed by /reply. The token needs
            the right to consume there, or nothing is stored. The body must be one event, and
            replicas is refused. The reply is sandboxed and has its content type, as with raw. After
            timeout (5s) the status is 504, with Weir-Parent. The request is stored after 502 and
            504 too. A repeat with the same Idempotency-Key or Weir-Tag gets the reply to the first
            request.
          schema: {type: string, examples: [/replies]}
        - name: subscription
          in: query
          description: >-
            The events are a worker's reply to a job of this subscription. If the subscription would
            deliver one of them, the status is 400, and nothing is stored. The node checks only a
            subscription that it knows, and that the token may consume.
          schema: {type: string, examples: [mail]}
        - name: local
          in: query
          description: >-
            Make Idempotency-Key, or the header that key-header names, a local key. The node stores
            the events unless it has that key in their namespace, whichever node stored it. This
            needs no majority, but two nodes both store a key if neither has the other's event yet.
            It goes with replicas and ttl, but not with expect, delay, at or a producer. A local key
            never matches another key. A cluster below format 5 answers 501.
          schema: {type: boolean}
        - name: repeat
          in: query
          description: >-
            Required exactly if the attempt in Weir-Tag is above the first. It has the milliseconds
            since the first attempt was sent. Then come the uuids of up to four nodes that may have
            stored an earlier attempt, each after a dot. Without any, the node asks all members.
          schema:
            type: string
            pattern: "^[0-9]+(\\.[0-9a-f-]{36}){0,4}$"
            examples: [1500.20212223-2425-2627-2829-2a2b2c2d2e2f]
        - name: once
          in: query
          description: >-
            With "no", ignore Idempotency-Key and the Producer headers. This suits a sender that
            always sets them, if you prefer duplicates to errors.
          schema: {type: string, enum: ["no"]}
        - name: split
          in: query
          description: |-
            Store each line, array element or CloudEvent of the body as an event. A batch without
            records gets 200 and count 0, but 400 with expect or Producer-Id. The batch's content
            type does not become an attribute. The body must not be UTF-16 or UTF-32, and loses its
            byte order mark. lines and array refuse a multipart form, and gzip without its
            Content-Encoding.

            **lines** end with LF or CRLF, and empty ones are skipped. MessagePack is refused.

            **array** stores a string as its text, and other elements as compact JSON. A body that
            is another JSON value is one event.

            **cloudevents** takes application/cloudevents+json and
            application/cloudevents-batch+json. Other formats of CloudEvents get 415, and any other
            type is the data of one event. Members become the attributes ce-id, ce-type and so on,
            datacontenttype (default: application/json) becomes content-type, and data or
            data_base64 the data. Data of a JSON type is stored as compact JSON, so a string keeps
            its quotes, and null is stored as `null`. Required attributes are not checked.
          schema: {type: string, enum: [lines, array, cloudevents]}
        - name: header
          in: query
          description: >-
            Keep these request headers as attributes, with names in lower case. Lines with their own
            attributes get them too. Authorization, Proxy-Authorization and Cookie cannot be kept.
            weir checks no signatures, but stores an unsplit body unchanged, so consumers can.
          schema: {type: array, items: {type: string, examples: [X-GitHub-Event]}}
        - name: key-header
          in: query
          description: >-
            Use this request header as the idempotency key. A request without it gets 400.
          schema: {type: string, examples: [Webhook-Id]}
        - name: Content-Encoding
          in: header
          description: >-
            The limits apply to the unpacked body, which may have about 260,000 blocks. Other
            encodings get 501.
          schema: {type: string, enum: [gzip, x-gzip]}
        - $ref: "#/components/parameters/lastId"
        - name: Weir-Tag
          in: header
          description: |-
            LANE.FIRST.ATTEMPT names this attempt, so that the produce can be repeated and is stored
            once. LANE is 32 random hexadecimal digits, and has one produce under way at a time.
            ATTEMPT rises with each request on the lane, from 1 to 2^53 - 1. FIRST is the ATTEMPT of
            this produce's first request. docs/protocol.md has the rules for lanes, under "Tags".

            Repeat the same request after unknown_outcome, out_of_reach, a proxy's 5xx or no answer.
            Any other refusal of a repeat leaves the earlier attempts in doubt. Send tags only to an
            address whose answers have Weir-Node. A request that needs a majority ignores its tag.
          schema:
            type: string
            pattern: "^[^.]{32}\\.[0-9]+\\.[0-9]+$"
            examples: [707172737475767778797a7b7c7d7e7f.5.5]
        - name: If-Weir-Node
          in: header
          description: >-
            The node that a repeat would name for this attempt. Another node answers 421, and stores
            nothing. Behind a balancer, leave it out, and name no nodes in repeat.
          schema: {type: string, format: uuid}
        - name: Idempotency-Key
          in: header
          description: >-
            Requests with the same key and namespace are stored once. A repeat gets the first
            answer, with repeated. Quotes are optional, and bodies are not compared. Without expect,
            the events get no numbers.
          schema: {type: string, minLength: 1, maxLength: 255}
        - {name: Producer-Id, in: header, description: The sender's name., schema: {type: string}}
        - name: Producer-Epoch
          in: header
          description: A number that rises each time the sender starts.
          schema: {type: integer, format: int64, minimum: 0, maximum: 9007199254740991}
        - name: Producer-Seq
          in: header
          description: |-
            Counts the requests of an epoch to one namespace, from 0. The Producer headers are those
            of [Durable
            Streams](https://github.com/durable-streams/durable-streams/blob/main/PROTOCOL.md),
            which answers the first two cases with 200 and 204.

            | request | status | headers of the answer |
            |---|---|---|
            | the next sequence | 201 | `Producer-Epoch`, `Producer-Seq` |
            | an earlier sequence | 201, `"repeated":true`. `id` is `null` if it is too old to be found | the same; `Producer-Seq` is the highest stored |
            | a later sequence | 409 `sequence_gap` | `Producer-Expected-Seq`, `Producer-Received-Seq` |
            | a new epoch that does not begin at 0 | 400 `sequence_gap` | the same |
            | an older epoch | 403 `stale_epoch` | `Producer-Epoch`: the current epoch |
          schema: {type: integer, format: int64, minimum: 0, maximum: 9007199254740991}
      requestBody: &produce_body
        description: |-
          Without split, a body is the data of one event, with a remark if it looks like a batch.
          But each line of application/x-ndjson is a NewEvent, so a log record with only id and
          timestamp would become an empty event. All events are stored, or none.

          Content-Type becomes the attribute content-type, except curl's default,
          application/x-www-form-urlencoded. The ce- headers of CloudEvents become attributes too. A
          value is decoded if it is validly percent-encoded, or begins with a quote and closes all
          its quotes. Other values, and all of structured mode, are kept as sent.
        content:
          "*/*": {}
          application/x-ndjson:
            schema: {$ref: "#/components/schemas/NewEvent"}
      responses: &produce_responses
        "200":
          description: The split body had no events. With reply, the data of the reply.
          headers:
            Weir-Id: &reply_id {description: The reply., schema: {$ref: "#/components/schemas/Id"}}
            Weir-Last-Id: &last_id
              description: >-
                The last event of this write and its cluster, as ID@CLUSTER, for the next write or
                read. Of two values from one cluster, keep the greater string.
              schema: {type: string}
            Weir-Parent: &request_id
              description: The request that the reply answers.
              schema: {$ref: "#/components/schemas/Id"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Produced"}}
            "*/*": {}
        "201":
          description: The events are on disk.
          headers: &written
            Weir-Last-Id: *last_id
            Weir-Node:
              description: The node that has answered. Every answer has this header.
              schema: {type: string, format: uuid}
            Weir-Warning:
              description: >-
                The timers are set, but will be late: a due time was raised by over a minute, or
                the leader doubts its clock. The text names the cause and the remedy, for people.
              schema: {type: string}
          content: &produced {application/json: {schema: {$ref: "#/components/schemas/Produced"}}}
        "202":
          description: Fewer nodes than replicas have the events so far.
          headers: *written
          content: *produced
        "502":
          description: The data of a reply that has the attribute error.
          headers:
            Weir-Id: *reply_id
            Weir-Last-Id: *last_id
            Weir-Parent: *request_id
            Weir-Error:
              description: The first 256 bytes of the attribute, percent-encoded.
              schema: {type: string}
          content: {"*/*": {}}
        default: *problem
    delete:
      operationId: removeEvents
      summary: Remove the events of the namespace that the parameter names
      description: >-
        Needs an administrator. A body, an unknown or repeated parameter, an empty before= or
        dry-run=, and a name with * that no namespace has get 400, and nothing is removed.
      parameters: &remove_parameters
        - $ref: "#/components/parameters/namespace"
        - $ref: "#/components/parameters/now"
        - $ref: "#/components/parameters/dry-run"
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
        - name: before
          in: query
          description: >-
            Only events before this id or time. A text that could be both is refused, as is an id of
            an unknown actor. A time like 1h is refused at a node whose clock is ahead.
          schema: {type: string, examples: [10m]}
        - name: tree
          in: query
          description: >-
            Also all namespaces below this one, with their timers. It cannot be combined with
            before.
          schema: {type: boolean}
      responses: &remove_responses
        "200":
          description: The events are removed.
          content: {application/json: {schema: {$ref: "#/components/schemas/Removed"}}}
        default: *problem
    head:
      operationId: checkEvents
      summary: Check a sender's URL and token, or get the headers of a read
      description: >-
        Takes the parameters of POST or of GET, and stores nothing. The values of POST's parameters
        are not checked.
      security: *with_url_token
      responses: &check_responses
        "200": {description: The token may produce or read here.}
        default: {description: The status of the error.}
    options:
      operationId: allowWebhook
      summary: Answer the handshake of CloudEvents webhooks, or a browser's preflight
      description: The handshake grants no rights. Such a sender may put its DNS name into Origin.
      security: []
      parameters: &handshake_parameters
        - {name: WebHook-Request-Origin, in: header, schema: {type: string}}
      responses: &handshake_responses
        "200":
          description: The sender may deliver events.
          headers:
            WebHook-Allowed-Origin: {schema: {type: string}}
            WebHook-Allowed-Rate: {schema: {type: string}}
        "204": {description: The answer to a preflight.}
        default: *problem

  /events/{path}:
    parameters:
      - name: path
        in: path
        required: true
        description: >-
          A namespace without its first slash. Its other slashes must not be percent-encoded, so
          generated clients should use /events with the parameter namespace. So must a namespace
          with empty parts, `.`, `..` or `%2F`. Percent-encode other special characters.
        schema: {type: string, examples: [food/eggs]}
    get:
      operationId: readNamespace
      summary: Read the events of a namespace
      security: *with_url_token
      parameters: *read_parameters
      responses: *read_responses
    post:
      operationId: produceToNamespace
      summary: Store events in a namespace
      security: *with_url_token
      parameters: *produce_parameters
      requestBody: *produce_body
      responses: *produce_responses
    delete:
      operationId: removeNamespace
      summary: Remove the events of a namespace
      description: Needs an administrator, and is as strict as DELETE /events.
      parameters: *remove_parameters
      responses: *remove_responses
    head:
      operationId: checkNamespace
      summary: Check a sender's URL and token, or get the headers of a read
      description: Takes the parameters of POST or of GET, and stores nothing.
      security: *with_url_token
      responses: *check_responses
    options:
      operationId: allowWebhookToNamespace
      summary: Answer the handshake of CloudEvents webhooks, or a browser's preflight
      security: []
      parameters: *handshake_parameters
      responses: *handshake_responses

  /transactions:
    post:
      operationId: transact
      summary: Append to several namespaces, under conditions; all parts are stored, or none
      description: >-
        The body is an array of parts, or parts one after the other; Content-Type is ignored. The
        Producer headers are refused. An error of one part has its index in part, from 0, while
        detail counts from 1. A 412 or 409 also has the part's namespace, and a 412 the version that
        it saw.
      parameters:
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
        - {name: Content-Encoding, in: header, schema: {type: string, enum: [gzip, x-gzip]}}
        - $ref: "#/components/parameters/lastId"
        - name: Idempotency-Key
          in: header
          description: >-
            Requests with the same key are stored once. The key counts in the namespace of the first
            event, so a transaction without events cannot have one.
          schema: {type: string, minLength: 1, maxLength: 255}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: array
              minItems: 1
              maxItems: 16384
              items: {$ref: "#/components/schemas/Part"}
          application/x-ndjson:
            schema: {$ref: "#/components/schemas/Part"}
      responses:
        "200":
          description: The transaction has no events. Its conditions hold, and its other parts are done.
          content: &transacted {application/json: {schema: {$ref: "#/components/schemas/Transacted"}}}
        "201":
          description: A majority of the nodes has the events on disk.
          headers: *written
          content: *transacted
        default: *problem

  /timers:
    get:
      operationId: listTimers
      summary: List a page of the waiting timers, by due time
      description: A page may be short or empty. The list goes on until next is null.
      parameters:
        - name: namespace
          in: query
          description: Only timers whose namespace matches this pattern.
          schema: {type: string, examples: [/orders/**]}
        - name: from
          in: query
          description: The value of next in the previous page.
          schema: {type: string, pattern: "^[0-9]+-[0-9]+\\.[0-9]+$", examples: [1795255200000-1042.2]}
        - name: limit
          in: query
          description: The most timers in this page; 100 by default.
          schema: {type: integer, minimum: 1, maximum: 1000}
        - $ref: "#/components/parameters/linearizable"
        - $ref: "#/components/parameters/lastId"
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
      responses:
        "200":
          description: The page.
          content:
            application/json:
              schema:
                type: object
                required: [timers, next]
                properties:
                  timers: {type: array, items: {$ref: "#/components/schemas/Timer"}}
                  next: {type: [string, "null"]}
        default: *problem
  /timers/{id}:
    parameters:
      - {name: id, in: path, required: true, schema: {$ref: "#/components/schemas/Id"}}
    get:
      operationId: getTimer
      summary: Get one waiting timer
      description: A token that may only produce to its namespace gets no data and no attributes.
      parameters:
        - $ref: "#/components/parameters/linearizable"
        - $ref: "#/components/parameters/lastId"
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
      responses:
        "200":
          description: The timer.
          content: {application/json: {schema: {$ref: "#/components/schemas/Timer"}}}
        default: *problem
    delete:
      operationId: cancelTimer
      summary: Cancel a timer
      description: >-
        Needs a majority, and the right to produce to the timer's namespace. It can be repeated
        safely: a cancelled timer is remembered until ten minutes after its due time. After 520 the
        timer may or may not fire. After 503 it fires unless an earlier cancel takes effect.
      parameters:
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
      responses:
        "200":
          description: The outcome.
          content:
            application/json:
              schema:
                type: object
                required: [id, cancelled]
                properties:
                  id: {$ref: "#/components/schemas/Id"}
                  cancelled:
                    type: boolean
                    description: >-
                      True if the timer never fires. False if it has fired, was erased or is unknown.
        default: *problem

  /event/{id}:
    parameters:
      - {name: id, in: path, required: true, schema: {$ref: "#/components/schemas/Id"}}
    get:
      operationId: getEvent
      summary: Get one event
      parameters:
        - {name: raw, in: query, description: Send only the data., schema: {type: boolean}}
        - $ref: "#/components/parameters/data"
        - $ref: "#/components/parameters/linearizable"
        - $ref: "#/components/parameters/lastId"
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
      responses:
        "200":
          description: The event, or with raw its data, whose type is the attribute content-type.
          headers:
            Weir-Number: {description: "With raw, the event's number.", schema: {type: integer, format: int64}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Event"}}
            "*/*": {}
        default: *problem
    delete:
      operationId: removeEvent
      summary: Remove one event
      description: Needs an administrator, and is as strict as DELETE /events.
      parameters:
        - $ref: "#/components/parameters/now"
        - $ref: "#/components/parameters/dry-run"
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
      responses: *remove_responses

  /erasures/{id}:
    parameters:
      - {name: id, in: path, required: true, schema: {$ref: "#/components/schemas/Id"}}
    post:
      operationId: awaitErasure
      summary: Wait until the bytes of a removal have left this node's files
      description: Any node takes the id of a removal, and removes nothing more.
      parameters:
        - name: timeout
          in: query
          description: How long to wait for the removal to reach this node; 10s by default.
          schema: {type: string, examples: [5s]}
      responses:
        "204": {description: The bytes are erased.}
        default: *problem

  /namespaces:
    get:
      operationId: listNamespaces
      summary: List the namespaces in byte order
      parameters:
        - name: namespace
          in: query
          description: Only namespaces that match this pattern.
          schema: {type: string, examples: [/food/**]}
        - name: after
          in: query
          description: Start after this name.
          schema: {type: string, examples: [/food]}
        - $ref: "#/components/parameters/limit"
        - $ref: "#/components/parameters/linearizable"
        - $ref: "#/components/parameters/lastId"
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
      responses:
        "200":
          description: One namespace per line, or one document.
          content:
            application/x-ndjson: {schema: {$ref: "#/components/schemas/Namespace"}}
            application/json:
              schema:
                type: object
                required: [namespaces]
                properties:
                  namespaces: {type: array, items: {$ref: "#/components/schemas/Namespace"}}
        default: *problem

  /namespaces/total:
    get:
      operationId: totalNamespaces
      summary: Count namespaces, and add up their events and bytes
      parameters:
        - name: namespace
          in: query
          description: Only namespaces that match this pattern.
          schema: {type: string, examples: [/food/**]}
        - name: after
          in: query
          description: Start after this name.
          schema: {type: string, examples: [/food]}
        - name: before
          in: query
          description: End before this name.
          schema: {type: string, examples: [/games]}
        - $ref: "#/components/parameters/limit"
        - $ref: "#/components/parameters/linearizable"
        - $ref: "#/components/parameters/lastId"
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
      responses:
        "200":
          description: The sums.
          content:
            application/json:
              schema:
                type: object
                required: [namespaces, events, bytes]
                properties:
                  namespaces: {type: integer, format: int64}
                  events: {type: integer, format: int64}
                  bytes: {type: integer, format: int64}
                  last_timestamp: {type: string, format: date-time, description: Absent without namespaces.}
                  at_most: {type: boolean, description: The counts are upper bounds.}
        default: *problem

  /subscriptions:
    get:
      operationId: listSubscriptions
      summary: List the durable subscriptions
      description: lag_events is null in this list.
      parameters:
        - &after_name
          name: after
          in: query
          description: Start after this name.
          schema: {type: string, examples: [mail]}
        - $ref: "#/components/parameters/limit"
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
      responses:
        "200":
          description: One subscription per line, or one document.
          content:
            application/x-ndjson: {schema: {$ref: "#/components/schemas/Subscription"}}
            application/json:
              schema:
                type: object
                required: [subscriptions]
                properties:
                  subscriptions: {type: array, items: {$ref: "#/components/schemas/Subscription"}}
        default: *problem

  /subscriptions/{name}:
    parameters: &subscription_name
      - {name: name, in: path, required: true, schema: {type: string, examples: [mail]}}
    get:
      operationId: showSubscription
      summary: Show a subscription with its consumers
      parameters:
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
      responses:
        "200": {$ref: "#/components/responses/Subscription"}
        default: *problem
    put:
      operationId: createSubscription
      summary: Create a subscription (201), unless it exists with the same options (200)
      description: >-
        If it exists, its position stays, and other options get 409. A node that has not yet
        received a new subscription answers 404 for it, also to an ack: repeat the request, or use
        the node that created it.
        An option that a PATCH has set is not compared. The retry delays are compared only if both
        the request and the subscription name a retry-delay above 0. A subscription without one
        gets the request's delays, as by a PATCH.
      parameters:
        - $ref: "#/components/parameters/from"
        - $ref: "#/components/parameters/since"
        - $ref: "#/components/parameters/from-number"
        - $ref: "#/components/parameters/patterns"
        - $ref: "#/components/parameters/attr"
        - $ref: "#/components/parameters/attr-any"
        - $ref: "#/components/parameters/not-before"
        - $ref: "#/components/parameters/order"
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
        - name: group-key
          in: query
          description: >-
            Events with the same key go to one worker at a time. The key is none, namespace, a
            number of components of the namespace, or attribute:NAME.
          schema: {type: string, examples: [namespace]}
        - &attempts
          name: attempts
          in: query
          description: Park an event after this many failed attempts.
          schema: {type: integer, minimum: 0, maximum: 2147483647}
        - &ack_wait
          name: ack-wait
          in: query
          description: The duration of a lease.
          schema: {$ref: "#/components/schemas/Duration"}
        - &concurrency
          name: concurrency
          in: query
          description: At most this many consumers get events at once.
          schema: {type: integer, minimum: 1, maximum: 1024}
        - &retry_delay
          name: retry-delay
          in: query
          description: >-
            The pause after an event's first failure, unless the nack has a delay. It doubles with
            each further failure. The default is 1s, and 0s means at once.
          schema: {$ref: "#/components/schemas/Duration"}
        - &retry_delay_max
          name: retry-delay-max
          in: query
          description: The longest such pause. Until it is set, 5m or retry-delay if that is longer.
          schema: {$ref: "#/components/schemas/Duration"}
        - name: queue
          in: query
          description: Stop reading when this many events of one key wait.
          schema: {type: integer, format: int64, minimum: 1, maximum: 4294967295}
        - name: checkpoint-every
          in: query
          description: Save the position after this many events.
          schema: {type: integer, format: int64, minimum: 1, maximum: 4294967295}
        - name: checkpoint-after
          in: query
          description: Save the position after this time.
          schema: {$ref: "#/components/schemas/Duration"}
        - name: transient
          in: query
          description: For consumers that share live events, and do not mind starting again.
          schema: {type: boolean}
        - $ref: "#/components/parameters/dry-run"
      requestBody: &options {$ref: "#/components/requestBodies/Options"}
      responses:
        "200": &subscription_or_skipped
          description: The subscription, or after a dry run the jobs that the change would skip.
          content:
            application/json:
              schema:
                anyOf:
                  - $ref: "#/components/schemas/Subscription"
                  - $ref: "#/components/schemas/Skipped"
        "201": {$ref: "#/components/responses/Subscription"}
        default: *problem
    patch:
      operationId: changeSubscription
      summary: Change one or more options of a subscription in place
      description: >-
        The position, the leases and the attempts so far stay. A shorter ack-wait applies to new
        leases. Bookmarks get 400, and Redis groups take only paused and rate.
      parameters:
        - *attempts
        - *ack_wait
        - *concurrency
        - *retry_delay
        - *retry_delay_max
        - name: paused
          in: query
          description: While it is true, no event is delivered, and next waits or ends empty.
          schema: {type: boolean}
        - name: rate
          in: query
          description: >-
            Deliver at most EVENTS/PERIOD, or none to remove the limit. Up to
            1000000 events in up to 1d.
          schema: {type: string, pattern: "^(none|[0-9]+/([0-9]*(ms|s|m|h|d))([0-9]+(ms|s|m|h))*)$", examples: [100/1s]}
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
      requestBody: *options
      responses:
        "200": {$ref: "#/components/responses/Subscription"}
        default: *problem
    delete:
      operationId: deleteSubscription
      summary: Delete a subscription
      parameters:
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/dry-run"
      responses:
        "200":
          description: After a dry run, the jobs that the deletion would give up.
          content: {application/json: {schema: {$ref: "#/components/schemas/Skipped"}}}
        "204":
          description: The subscription is deleted.
          headers:
            Weir-Skipped: {description: The unfinished jobs that it had., schema: {type: integer, format: int64}}
            Weir-Skipped-At-Least: {description: Present if it may have had more., schema: {type: boolean}}
        default: *problem

  /subscriptions/{name}/reset:
    parameters: *subscription_name
    post:
      operationId: resetSubscription
      summary: Move a subscription to a new start
      parameters:
        - $ref: "#/components/parameters/from"
        - $ref: "#/components/parameters/since"
        - $ref: "#/components/parameters/from-number"
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/dry-run"
      requestBody: *options
      responses:
        "200": *subscription_or_skipped
        default: *problem

  /subscriptions/{name}/retry:
    parameters: *subscription_name
    post:
      operationId: retryParkedEvents
      summary: Give parked events back to this subscription only
      description: >-
        Needs an administrator. Without ids, all parked events are meant. A retried job has the
        attribute retry_of, and the same id as correlation unless it has a correlation, or a
        timer's id in the attribute timer.
      parameters: &parked_parameters
        - name: id
          in: query
          description: >-
            A parked event, or its original; up to 256. An id that is not parked only lowers the
            count.
          schema: {type: array, items: {$ref: "#/components/schemas/Id"}}
        - name: ids
          in: query
          description: The same as `id`.
          schema: {type: array, items: {$ref: "#/components/schemas/Id"}}
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
      requestBody: &parked_ids
        content:
          application/json:
            schema:
              type: object
              required: [ids]
              properties:
                ids: {type: array, minItems: 1, items: {$ref: "#/components/schemas/Id"}}
      responses:
        "200":
          description: The subscription gets the events again.
          content:
            application/json:
              schema: {type: object, required: [retried], properties: {retried: {type: integer, format: int64}}}
        default: *problem

  /subscriptions/{name}/discard:
    parameters: *subscription_name
    post:
      operationId: discardParkedEvents
      summary: Drop parked events
      description: Needs an administrator. Without ids, all parked events are meant.
      parameters: *parked_parameters
      requestBody: *parked_ids
      responses:
        "200":
          description: The events are no longer parked.
          content:
            application/json:
              schema:
                type: object
                required: [discarded]
                properties: {discarded: {type: integer, format: int64}}
        default: *problem

  /subscriptions/{name}/replay:
    parameters: *subscription_name
    post:
      operationId: replayParkedEvents
      summary: Produce parked events again, for every reader
      description: >-
        The position is kept in the subscription NAME.replay. An event that was parked with left_out
        stops the replay with 501; `weir subscriptions replay` can put it back. While another replay
        holds events, the status is 503. That lasts up to 30 seconds after a client has left in the
        middle of a replay, which may also put one event back twice.
      parameters:
        - $ref: "#/components/parameters/limit"
      requestBody: *options
      responses:
        "200":
          description: The events are back.
          content:
            application/json:
              schema:
                type: object
                required: [replayed, skipped]
                properties: {replayed: {type: integer, format: int64}, skipped: {type: integer, format: int64}}
        default: *problem

  /subscriptions/{name}/next:
    parameters: *subscription_name
    post:
      operationId: leaseEvents
      summary: Get the next events, each with a lease
      description: >-
        A lease ends after ack_wait_ms. Its event is then delivered again, which may count as a
        failed attempt. No other worker gets events of a group key while you hold some. Each request
        that holds events counts as one consumer against concurrency. A node that does not accept
        events yet may answer 503.
      parameters:
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 1}}
        - name: per-key
          in: query
          description: >-
            The most events of one group key in the answer. With more than 1, keeping their order is
            up to you: after a nack, return the later events of that key. It has no effect on a
            subscription without a group key.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 1}
        - name: wait
          in: query
          description: >-
            Wait this long for the first event, 5 minutes at most. The default is no wait. Closing
            the connection, or its sending side, ends the wait. The request of a machine that
            vanishes can still take events, until their leases end.
          schema: {$ref: "#/components/schemas/Duration"}
        - name: request
          in: query
          description: >-
            A text that is new for each request. A repeat before the leases end returns the same
            events and counts no attempt, unless the coordinator has just crashed. It also gets its
            notice again, unless the coordinator has changed, or it has no events left and 256 newer
            notices were sent.
          schema: {type: string, examples: [worker-1-request-7]}
        - $ref: "#/components/parameters/data"
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
      requestBody: *options
      responses:
        "200":
          description: The leased events, if there are any.
          content:
            application/json:
              schema:
                type: object
                required: [events]
                properties:
                  ack_wait_ms: {type: integer, format: int64}
                  retry_delay_ms:
                    type: integer
                    description: The subscription's, if it names one above 0.
                  reach: &reach
                    type: integer
                    description: >-
                      Only from a node that is cut off: the members that it reaches, itself
                      included, or 0 while it cannot serve readers.
                  events: {type: array, items: {$ref: "#/components/schemas/Event"}}
                  gone: {$ref: "#/components/schemas/Gone"}
        default: *problem

  /subscriptions/{name}/ack:
    parameters: *subscription_name
    post:
      operationId: acknowledgeEvents
      summary: Report leased events as done
      description: >-
        This succeeds for any finished event, even if another worker finished it or it was parked.
        So 200 does not say that only you have worked on it.
      parameters:
        - $ref: "#/components/parameters/lease"
      requestBody: &leases {$ref: "#/components/requestBodies/Leases"}
      responses: &settle_responses
        "200":
          description: All leases have succeeded. Otherwise the status is 409.
          content:
            application/json:
              schema:
                type: object
                required: [failed, settled]
                properties:
                  failed: {$ref: "#/components/schemas/FailedLeases"}
                  settled: {type: integer, format: int64}
        default: *problem

  /subscriptions/{name}/nack:
    parameters: *subscription_name
    post:
      operationId: rejectEvents
      summary: Report leased events as failed
      parameters:
        - $ref: "#/components/parameters/lease"
        - name: delay
          in: query
          description: >-
            Deliver the events again after this time. The default is the subscription's
            retry-delay, and 0s means at once.
          schema: {$ref: "#/components/schemas/Duration"}
        - name: reason
          in: query
          description: A text that is kept if the events are parked.
          schema: {type: string, examples: [bounced]}
      requestBody: *leases
      responses: *settle_responses

  /subscriptions/{name}/park:
    parameters: *subscription_name
    post:
      operationId: parkEvents
      summary: Park leased events at once, whatever attempts they have left
      parameters:
        - $ref: "#/components/parameters/lease"
        - name: reason
          in: query
          description: A text that is kept with the parked events.
          schema: {type: string, examples: [no such user]}
      requestBody: *leases
      responses: *settle_responses

  /subscriptions/{name}/extend:
    parameters: *subscription_name
    post:
      operationId: extendLeases
      summary: Make leases last for another ack wait
      parameters:
        - $ref: "#/components/parameters/lease"
      requestBody: *leases
      responses: *settle_responses

  /subscriptions/{name}/return:
    parameters: *subscription_name
    post:
      operationId: returnEvents
      summary: Give leased events back without counting an attempt
      parameters:
        - $ref: "#/components/parameters/lease"
      requestBody: *leases
      responses: *settle_responses

  /followers:
    get:
      operationId: listFollowers
      summary: List the workers, links, archives, backups and processors
      parameters:
        - *after_name
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 100, default: 100}}
      responses:
        "200":
          description: One page. It may be short or empty although there is a next one.
          content:
            application/json:
              schema:
                type: object
                required: [followers, next]
                properties:
                  followers: {type: array, items: {$ref: "#/components/schemas/Follower"}}
                  next: {type: [string, "null"], description: The value of after for the next page.}
        default: *problem

  /followers/{name}/report:
    parameters: *subscription_name
    post:
      operationId: reportFollower
      summary: Report that the owner of a bookmark is alive, or that a scheduled worker has ended
      parameters:
        - name: reason
          in: query
          description: Why it is stuck. The text is cut to 480 bytes.
          schema: {type: string, examples: [full]}
        - name: ended
          in: query
          description: Its run has ended as planned. A worker can report only this.
          schema: {type: boolean}
      requestBody: *options
      responses:
        "200":
          description: The follower, without its lag and parked jobs.
          content: {application/json: {schema: {$ref: "#/components/schemas/Follower"}}}
        default: *problem

  /retention:
    get:
      operationId: listPolicies
      summary: List the retention policies
      parameters:
        - name: namespace
          in: query
          description: >-
            Only the policies that match this namespace. The right to produce to it is enough.
          schema: {type: string, examples: [/food/eggs]}
      responses:
        "200":
          description: One policy per line, or one document.
          content:
            application/x-ndjson: {schema: {$ref: "#/components/schemas/Policy"}}
            application/json:
              schema:
                type: object
                required: [policies]
                properties:
                  policies: {type: array, items: {$ref: "#/components/schemas/Policy"}}
        default: *problem
    put:
      operationId: setPolicy
      summary: Replace the policy of a pattern. It needs an administrator, and at least one limit
      description: >-
        The nodes remove the events after the answer. Unlike `weir retention set`, it does not warn
        about other policies, blobs, programs and links. A dry_run of null is refused.
      parameters:
        - name: pattern
          in: query
          description: The pattern of the policy. It is required, here or in the body.
          schema: {type: string, examples: [/logs/**]}
        - name: age
          in: query
          description: Keep events for this long.
          schema: {$ref: "#/components/schemas/Duration"}
        - name: events
          in: query
          description: Keep this many events of all matching namespaces together.
          schema: {type: integer, format: int64, minimum: 1}
        - name: bytes
          in: query
          description: Keep the newest events up to this uncompressed size.
          schema: {type: string, examples: [500M]}
        - name: last
          in: query
          description: Keep this many events of each namespace.
          schema: {type: integer, minimum: 1, maximum: 65536}
        - name: done-by
          in: query
          description: Keep events until all these subscriptions have finished them.
          schema: {type: array, items: {type: string, examples: [mail]}}
        - name: keep-after-done
          in: query
          description: With done-by, keep events at least this long after they were finished.
          schema: {$ref: "#/components/schemas/Duration"}
        - name: keep
          in: query
          description: With done-by, keep finished events until they are this old.
          schema: {$ref: "#/components/schemas/Duration"}
        - $ref: "#/components/parameters/dry-run"
      requestBody: *options
      responses:
        "200":
          description: The change, or after a dry run the events that would go now.
          content:
            application/json:
              schema:
                anyOf:
                  - $ref: "#/components/schemas/Change"
                  - $ref: "#/components/schemas/PolicyPreview"
        default: *problem
    delete:
      operationId: deletePolicy
      summary: Delete the policy of a pattern. It needs an administrator
      parameters:
        - {name: pattern, in: query, required: true, schema: {type: string, examples: [/logs/**]}}
      responses: &change_responses
        "200":
          description: The change is stored.
          content: {application/json: {schema: {$ref: "#/components/schemas/Change"}}}
        default: *problem

  /tokens:
    get:
      operationId: listTokens
      summary: List the tokens by name. All operations on tokens need an administrator
      parameters:
        - *after_name
        - $ref: "#/components/parameters/limit"
        - {name: all, in: query, description: List expired tokens too., schema: {type: boolean}}
      responses:
        "200":
          description: One token per line, or one document.
          content:
            application/x-ndjson: {schema: {$ref: "#/components/schemas/Token"}}
            application/json:
              schema:
                type: object
                required: [tokens]
                properties:
                  tokens: {type: array, items: {$ref: "#/components/schemas/Token"}}
        default: *problem

  /tokens/{name}:
    parameters: &token_name
      - {name: name, in: path, required: true, schema: {type: string, examples: [shop]}}
    post:
      operationId: addToken
      summary: Make a token, and show its secret this once
      description: >-
        A name that is taken gets 409. If the answer is lost, delete the token and make it again. An
        empty value, as in admin=, is refused. Only the command line turns access on and off.
      parameters:
        - &right_produce
          name: produce
          in: query
          description: It may produce to these namespaces and whole subtrees.
          schema: &rights {type: array, items: {type: string, examples: [/orders/**]}}
        - &right_read {name: read, in: query, description: It may read these., schema: *rights}
        - &right_consume
          name: consume
          in: query
          description: It may read these, and use durable subscriptions to them.
          schema: *rights
        - &right_literal
          name: literal
          in: query
          description: Each right is one namespace, even if it has wildcards in it.
          schema: {type: boolean}
        - &right_trim {name: trim, in: query, description: It may trim these., schema: *rights}
        - &right_monitor
          name: monitor
          in: query
          description: It may read metrics and status.
          schema: {type: boolean}
        - &right_delegate
          name: delegate
          in: query
          description: It may derive tokens. Only a token that was added with this right can have it.
          schema: {type: boolean}
        - &right_admin
          name: admin
          in: query
          description: It may do everything.
          schema: {type: boolean}
        - &right_url
          name: url
          in: query
          description: It may stand in a URL. It must expire, and either produce or read.
          schema: {type: boolean}
        - &expires
          name: expires
          in: query
          description: A duration from now, a time, or never. A new token never expires by default.
          schema: {type: string, examples: [90d, "2099-01-31T10:00:00Z", never]}
        - &connections
          name: connections
          in: query
          description: The most connections at each node, or unlimited, which is the default.
          schema: {type: string, pattern: "^([1-9][0-9]{0,8}|unlimited)$", examples: [unlimited, "100"]}
      requestBody: *options
      responses:
        "201":
          description: The token is stored.
          content: {application/json: {schema: {$ref: "#/components/schemas/NewToken"}}}
        default: *problem
    delete:
      operationId: removeToken
      summary: Make a token useless for good
      responses: *change_responses

  /tokens/{name}/rights:
    parameters: *token_name
    put:
      operationId: setTokenRights
      summary: Replace all rights of a token
      parameters:
        - *right_produce
        - *right_read
        - *right_consume
        - *right_literal
        - *right_trim
        - *right_monitor
        - *right_delegate
        - *right_admin
        - *right_url
      requestBody: *options
      responses: *change_responses

  /tokens/{name}/expiry:
    parameters: *token_name
    put:
      operationId: setTokenExpiry
      summary: Change when a token expires
      parameters: [*expires]
      requestBody: *options
      responses: *change_responses

  /tokens/{name}/connections:
    parameters: *token_name
    put:
      operationId: setTokenConnections
      summary: Change a token's limit of connections
      parameters: [*connections]
      requestBody: *options
      responses: *change_responses

  /logins:
    get:
      operationId: listLogins
      summary: List the sources of logins, their rules and the blocks, for an administrator
      description: >-
        The command line adds them. The routes of a token also change and remove a rule, and remove a
        source, by its name.
      responses:
        "200":
          description: One per line, including those that have expired.
          content:
            application/x-ndjson: {schema: {$ref: "#/components/schemas/Login"}}
        default: *problem

  /clients:
    get:
      operationId: listClients
      summary: Show this node's connections and bytes by token. It needs the right to monitor
      responses:
        "200":
          description: The 1,000 busiest tokens, counted since the node's start.
          content: {application/json: {schema: {$ref: "#/components/schemas/Clients"}}}
        default: *problem

  /status:
    get:
      operationId: getStatus
      summary: Show the node
      responses:
        "200":
          description: The node's status. A token with few rights gets no counts and alarms.
          content: {application/json: {schema: {$ref: "#/components/schemas/Status"}}}
        default: *problem

  /cluster:
    get:
      operationId: getCluster
      summary: Show the cluster as this node sees it
      responses:
        "200":
          description: The cluster's status.
          content: {application/json: {schema: {$ref: "#/components/schemas/Cluster"}}}
        default: *problem

  /metrics:
    get:
      operationId: getMetrics
      summary: Get the node's metrics for Prometheus
      responses:
        "200": {description: The metrics., content: &text {text/plain: {schema: {type: string}}}}
        default: *problem

  /livez:
    get:
      operationId: checkAlive
      summary: Check that the node runs
      security: []
      responses:
        "200": {description: The node runs., content: *text}
        default: *problem

  /readyz:
    get:
      operationId: checkReady
      summary: Check that the node accepts events
      description: |-
        | the node | `/livez` | `/readyz?read` | `/readyz` |
        |---|---|---|---|
        | is a member, even one that is cut off, or was started with `--read-only` | 200 | 200 | 200 |
        | refuses new events: it has just restarted, or its disk is full; or is far behind a ready majority | 200 | 200 | 503 |
        | is new and has not caught up, does not know all tokens, or is retired | 200 | 503 | 503 |
        | has received SIGTERM | 200 | 503 | 503 |

        After SIGTERM the node serves for stop_delay_ms, and closes each connection after its
        answer. Keep that 5 s below the time after which the service manager kills the node.
        Requests then get one more second, and an incomplete upload gets 503.

        Nodes must reach each other before they are ready. In Kubernetes, set
        publishNotReadyAddresses on the Service by which they find their peers.
      security: []
      parameters:
        - name: read
          in: query
          description: If present, check only that the node serves reads.
          schema: {type: boolean, enum: [true]}
        - name: allow-full
          in: query
          description: If present, a node with a full disk is ready while it serves reads.
          schema: {type: boolean, enum: [true]}
        - name: reach
          in: query
          description: The node must also reach this many members, itself included, or a majority.
          schema: {type: integer, minimum: 1, maximum: 65535}
      responses:
        "200": {description: The node is ready., content: *text}
        "503": {description: The reason why the node is not ready., content: *text}
        default: *problem

  /openapi.json:
    get:
      operationId: getOpenApi
      summary: Get this document
      security: []
      responses:
        "200": {description: This document., content: {application/json: {}}}
        default: *problem

  /:
    get:
      operationId: getConsole
      summary: Open the console in a browser
      security: []
      responses:
        "200": {description: The console's page., content: {text/html: {}}}
        default: *problem

  /console/{file}:
    parameters:
      - {name: file, in: path, required: true, schema: {type: string, examples: [style.css]}}
    get:
      operationId: getConsoleFile
      summary: Get a file of the console
      security: []
      responses:
        "200": {description: The file., content: {"*/*": {}}}
        default: *problem

components:
  securitySchemes:
    bearer: {type: http, scheme: bearer, description: 'A token of weir access add or weir access derive, or a JWT.'}
    basic:
      type: http
      scheme: basic
      description: >-
        Any user name, with a token as the password. It is ignored with Origin or Sec-Fetch-Site, so
        in browsers, and if it is neither a JWT nor begins with weir_, since it may be meant for a
        proxy. The node sends no challenge, so send it unasked (wget --auth-no-challenge).
    url:
      type: apiKey
      in: query
      name: token
      description: >-
        A derived token, or one that was made with --url, to follow streams or to produce. Also
        named access_token. Anyone who sees a token of --url can use it over any protocol, so give
        it --read rather than --consume.

  parameters:
    lastId:
      name: Weir-Last-Id
      in: header
      description: >-
        This header from the answer to your previous write, at any node. New events get higher ids,
        and a read sees that write. A node that lacks it first waits, for a quarter of
        cluster_timeout at most, and then goes on without it. It ignores an empty value, and the id
        of another cluster, also of the one from which it was restored. A write ignores an
        implausible counter too. A malformed value gets 400.
      schema:
        type: string
        examples: ["0000000000000000104500002@00010203-0405-0607-0809-0a0b0c0d0e0f"]
    namespace:
      name: namespace
      in: query
      description: The namespace, if the path does not name it.
      schema: {type: string, examples: [/food/eggs]}
    patterns:
      name: namespace
      in: query
      description: Only events whose namespace matches one of these patterns.
      schema: {type: array, maxItems: 64, items: {type: string, examples: [/food/**]}}
    from:
      name: from
      in: query
      description: >-
        Start at beginning, end, an event's id or a cursor. A read starts at the beginning by
        default. An id includes its event, and need not exist. With follow, the node waits for an id
        that is ahead of it, and then answers 503. Here and in until and before, a short id that
        looks like a time, such as 2020-11, is refused unless the node has events of that actor.
        For follow and for subscriptions, the end includes the events that connected members have
        reported. A subscription refuses an id or cursor that the cluster has not reached.
      schema: {type: string, examples: [beginning]}
    since:
      name: since
      in: query
      description: Start at this time.
      schema: {$ref: "#/components/schemas/Time"}
    from-number:
      name: from-number
      in: query
      description: >-
        Start at this number of one namespace. A read then has only numbered events. To continue,
        ask for the next number, or keep this one and add from=CURSOR.
      schema: {type: integer, format: int64, minimum: 1, maximum: 9007199254740991}
    attr:
      name: attr
      in: query
      description: >-
        Only events with all these attributes, each as KEY=VALUE. If a key has two values here, the
        answer has the header Weir-Warning, because attr-any was probably meant.
      schema: {type: array, maxItems: 16, items: {type: string, pattern: "^[^=]+=", examples: [colour=red]}}
    attr-any:
      name: attr-any
      in: query
      description: >-
        Only events that have one of these values for each key, each as KEY=VALUE. They count
        towards the 16 of attr.
      schema: {type: array, maxItems: 16, items: {type: string, pattern: "^[^=]+=", examples: [colour=red]}}
    not-before:
      name: not-before
      in: query
      description: Only events that are not older.
      schema: {$ref: "#/components/schemas/Time"}
    order:
      name: order
      in: query
      description: >-
        The default is arrival. The stable order is the same for every reader, on every node.
      schema: {type: string, enum: [arrival, stable]}
    limit:
      name: limit
      in: query
      description: End after this many items.
      schema: {type: integer, format: int64, minimum: 1}
    data:
      name: data
      in: query
      description: >-
        With json, data that is JSON comes as a JSON value instead of a string. Its content type
        does not matter, and it loses its whitespace, so the copy is not exact. These stay strings:
        null, a JSON string with its quotes, and JSON with more than 100 levels or half of a
        surrogate pair. The default is text. Not with raw.
      schema: {type: string, enum: [text, json]}
    linearizable:
      name: linearizable
      in: query
      description: >-
        First wait for every numbered event that was acknowledged before. This needs a majority.
      schema: {type: boolean}
    wait-for:
      name: wait-for
      in: query
      description: First wait until the node has all that this cursor covers.
      schema: {$ref: "#/components/schemas/Cursor"}
    timeout:
      name: timeout
      in: query
      description: The longest wait for wait-for, replicas, reply, and with follow for the id of from.
      schema: {$ref: "#/components/schemas/Duration"}
    now:
      name: now
      in: query
      description: Answer when the bytes have left this node's files.
      schema: {type: boolean}
    dry-run:
      name: dry-run
      in: query
      description: Only count the events.
      schema: {type: boolean}
    lease:
      name: lease
      in: query
      description: Leases, besides those in the body.
      schema: {type: array, items: {type: string}}

  requestBodies:
    Options:
      description: >-
        The query parameters may also come as a JSON object, with _ or - in their names. A list
        stands for a repeated parameter.
      content: {application/json: {schema: {type: object, additionalProperties: true}}}
    Leases:
      description: The leases, and any query parameters.
      content:
        application/json:
          schema:
            type: object
            properties: {leases: {type: array, items: {type: string}}}
            additionalProperties: true

  responses:
    Problem:
      description: |-
        An error. A node also answers 503 at its maximum of connections, and to the slowest upload
        when memory runs out.

        | status | `urn:weir:` | what to do |
        |---|---|---|
        | 400 | `bad_request`, `bad_parameter`, `invalid_namespace`, `invalid_glob`, `invalid_id`, `invalid_cursor`, `invalid_event`, `invalid_argument` | correct the request |
        | 400 | `other_cluster` | the cursor belongs to another cluster: start without it, or after a restore from `restored_cursor` |
        | 401 | `no_token` | send a valid token |
        | 403 | `forbidden`, `denied` | see "Who may connect", or ask for more rights |
        | 403 | `stale_epoch` | another instance of the producer has taken over |
        | 404 | `not_found` | the node has no such event, subscription, token, policy or path |
        | 405 | `wrong_method` | use another method |
        | 408 | `slow` | send the request faster |
        | 409, 400 | `sequence_gap` | send the producer's missing requests first |
        | 409 | `exists` | a subscription of that name has other options, a token has that name, or the key belongs to a timer that was or would be cancelled |
        | 409 | `lease_lost` | some leases have ended: leave their events alone |
        | 409 | `skipped` | a replay has left events of weir's own namespaces parked |
        | 409 | `refused` | the namespace has only plain events, so it gets no numbers; or the node only reads |
        | 410 | `gone` | events that you have not read are removed or lost: use `on-gone=continue` |
        | 412 | `version_conflict` | the namespace is at another version |
        | 413 | `too_large` | send less at once |
        | 415 | `wrong_type` | send the file itself, not a form; send CloudEvents as JSON, and text as UTF-8 |
        | 421 | `wrong_cluster` | the node belongs to another cluster: use another address |
        | 421 | `wrong_node` | this is not the node that If-Weir-Node names: behind a balancer, leave that header out. Nothing was done |
        | 431 | `head_too_large` | send shorter headers |
        | 501 | `not_implemented`, `unsupported` | do without it. Nothing was stored |
        | 501 | `needs_upgrade` | upgrade the cluster's format. Nothing was stored |
        | 503 | `no_leader` | nothing was stored: try again, or use another node |
        | 503 | `busy`, `timeout`, `shutting_down`, `not_member` | try again, or use another node |
        | 504 | `no_reply` | the event is stored, but no reply came in time, or the node had to stop waiting |
        | 507 | `disk_full` | use another node |
        | 520 | `unknown_outcome` | the event may have been stored: repeat it with its tag or idempotency key, or look first |
        | 520 | `out_of_reach` | this repeat has stored nothing, and a node that may have an earlier attempt did not tell: repeat it again, best at another address |
        | 520 | `unsettled` | this attempt has stored nothing, and no repeat will find out whether another has: look first |
        | 500 | others | see the node's log |
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Subscription:
      description: The subscription.
      content: {application/json: {schema: {$ref: "#/components/schemas/Subscription"}}}

  schemas:
    Id: {type: string, pattern: "^[0-9]{25}$", examples: ["0000000000000000000100001"]}
    Cursor: {type: string, pattern: "^c", description: Works on every node of one cluster.}
    Duration: {type: string, pattern: "^([0-9]+(ms|[smhdw]))+$", examples: [500ms, 20s, 1h]}
    Time: {type: string, examples: [10m, yesterday, "2026-11-21T10:00:00Z"]}
    AttributeValue:
      description: A string, or an object if the bytes are not UTF-8.
      anyOf:
        - {type: string}
        - {type: object, required: [base64], properties: {base64: {type: string}}}
    Event:
      type: object
      required: [id, namespace, timestamp, parent, attributes]
      properties:
        id: &id {$ref: "#/components/schemas/Id"}
        namespace: &name {type: string}
        timestamp: &timestamp {type: string, format: date-time}
        number: &integer {type: integer, format: int64}
        ttl_ms: *integer
        parent: &id_or_null {anyOf: [*id, {type: "null"}]}
        attributes: &attributes
          description: A repeated attribute has a list of values.
          type: [object, "null"]
          additionalProperties:
            anyOf:
              - $ref: "#/components/schemas/AttributeValue"
              - {type: array, items: {$ref: "#/components/schemas/AttributeValue"}}
        data: {description: "A string; with data=json, any JSON value."}
        data_base64: {type: string, description: Replaces data if the bytes are not UTF-8.}
        cursor: &cursor {$ref: "#/components/schemas/Cursor"}
        attempt: {type: integer, format: int64, description: Only in leased events.}
        correlation:
          description: >-
            Only in leased events. Copy it into the attribute correlation of the reply. It is the
            event's first attribute correlation, or else the id that its producer got.
          $ref: "#/components/schemas/AttributeValue"
        lease: {type: string, description: Only in leased events.}
    Timer:
      description: A waiting timer, with the event that it will store.
      type: object
      required: [id, namespace, due, numbered, parent, attributes]
      properties:
        id: *id
        namespace: *name
        due: *timestamp
        numbered: {type: boolean, description: The event will get a number.}
        ttl_ms: *integer
        cut: {type: boolean, description: The data is not complete. A list has at most 1 KiB of it.}
        parent: *id_or_null
        attributes: *attributes
        data: {type: string}
        data_base64: {type: string, description: Replaces data if the bytes are not UTF-8.}
    NewEvent:
      description: >-
        One line of the body. Lines that were read from weir are accepted too. Without a namespace,
        it goes to that of the request. It has data or data_base64, but not both.
      type: object
      properties:
        namespace: &new_name {type: string, minLength: 1, maxLength: 1024, examples: [/food/eggs]}
        parent: *id_or_null
        attributes:
          type: [object, "null"]
          additionalProperties: true
          description: >-
            Values that are not strings are stored as compact JSON. A list gives the attribute once
            for each element, and {"base64":"..."} gives bytes. A null is left out.
        data:
          description: >-
            A string is stored as its text, null as no data, and another value as compact JSON.
            Numbers keep their digits, and members their order.
        data_base64: &string {type: string}
        ttl_ms: {type: integer, format: int64, minimum: 1, maximum: 3153600000000}
    Mark:
      description: |-
        A line between events. `weir produce --json` skips marks, but fails at an error.

        | mark | meaning |
        |---|---|
        | end | the last line without follow. If it is missing, the answer was cut off |
        | caught-up | only new events follow |
        | heartbeat | comes by time, after thousands of events that did not match, and with follow after every 100 events or 64 KiB |
        | safe | with safe-points: of each produce or transaction, all matching events have come, or none |
        | error | the node cannot go on, and the connection ends |
        | gone | a notice, with the fields of Gone |
      type: object
      required: [mark]
      properties:
        mark: {type: string, enum: [end, caught-up, heartbeat, safe, error, gone]}
        cursor: *cursor
        reach: *reach
        mixed: *skipped
        remark: *string
        type: *string
        detail: *string
        detail_code: &detail_code
          type: string
          description: |-
            Tells apart the cases of one type of error. Later versions may add values.

            | value | meaning |
            |---|---|
            | `needs_token` | the node needs a token, and the request has none |
            | `unknown_token` | the token was removed, has expired or is of another cluster |
            | `maybe_gone` | the node cannot tell whether this reader has lost an event |
            | `fetching_keys` | the node lacks the key of the JWT, and is asking its issuer |
            | `unknown_parameter` | the node does not know the parameter named in `parameter` |
        names: *name
        up_to: *cursor
        partial: &boolean {type: boolean}
        lost: *boolean
        others: *boolean
        maybe: &maybe {type: boolean, description: The node cannot tell whether the reader has lost an event.}
        first_number: &first_number
          type: [integer, "null"]
          format: int64
          description: The first missing number of a read by number; null if it is not known.
        last_number: *integer
        first_remaining_number: *integer
    Gone:
      description: |-
        A notice of removed or lost events. In a read by number, partial means that it spans several
        gaps.

        | field | meaning |
        |---|---|
        | `names` | the namespace or pattern whose events are gone |
        | `up_to` | a cursor that covers these events |
        | `partial` | only some events up to that cursor are gone |
        | `lost` | events were given up with `weir cluster lost` |
        | `others` | other namespaces are affected too |
        | `maybe` | only if true, also in the error: the node cannot tell whether this reader has lost an event |
      type: object
      required: [names]
      properties:
        names: *name
        up_to: *cursor
        partial: *boolean
        lost: *boolean
        others: *boolean
        maybe: *maybe
        first_number: *first_number
        last_number: *integer
    Produced:
      description: id, number and timestamp are those of the first event.
      type: object
      required: [id]
      properties:
        id: *id_or_null
        cursor: *cursor
        count: *integer
        nodes: {type: integer, format: int64, description: "Of a plain produce, how many nodes are known to have the events."}
        number: *integer
        timestamp: *timestamp
        repeated:
          type: boolean
          description: >-
            An earlier request or attempt has stored the events. A plain produce has this field only
            with Weir-Tag or local.
        timer: {type: string, description: "With delay or at, the id of the first timer."}
        due: &due {type: string, format: date-time, description: Of the timers; absent in a repeat.}
        cancelled: {type: boolean, description: "Only in a repeat, and only if true: that timer never fires."}
        mixed: &mixed {type: boolean, description: Plain events went to a numbered namespace.}
        remark: {type: string, description: "The events are stored, but something may be wrong."}
    Part:
      description: >-
        A numbered append has namespace, expect and events. A condition has namespace and expect.
        Plain events have no expect. A trim has namespace and trim. Each plain event may have its
        own namespace. A part with expect and an empty list of events is a condition. Timers
        have namespace, events, and delay or at; they can only expect any. A cancel has namespace
        and cancel. It fails the transaction only if the timer waits in another namespace.
      type: object
      additionalProperties: false
      properties:
        namespace: *new_name
        expect:
          description: The version that the namespace must have after the earlier parts.
          anyOf: [{type: integer, format: int64, minimum: 0, maximum: 9007199254740991}, {type: string, enum: [any, none, exists]}]
        events:
          description: They must not have id, timestamp or number.
          type: array
          items: {$ref: "#/components/schemas/NewEvent"}
        delay: {$ref: "#/components/schemas/Duration"}
        at: {type: string, format: date-time}
        cancel: {$ref: "#/components/schemas/Id"}
        trim:
          type: object
          minProperties: 1
          maxProperties: 1
          additionalProperties: false
          properties:
            keep: {type: integer, format: int64, minimum: 0, description: Keep this many of the newest events.}
            before:
              type: integer
              format: int64
              minimum: 0
              description: >-
                Remove the events below this number. A number that looks like a time is refused.
    Transacted:
      description: id, number and timestamp are those of the first event.
      type: object
      required: [id, number, repeated, parts, cursor]
      properties:
        id: *id_or_null
        number: {type: [integer, "null"], format: int64}
        timestamp: *timestamp
        repeated: {type: boolean, description: An earlier request has stored the transaction.}
        mixed: *mixed
        remark: {type: string, description: "The transaction is stored, but something may be wrong."}
        cursor: *cursor
        parts:
          description: >-
            The result of each part. A repeat tells only count, cancelled, and the ids of timers. It
            has null here if it sets no timer.
          type: [array, "null"]
          items:
            type: object
            required: [id, number, count, version]
            properties:
              id: *id_or_null
              number: {type: [integer, "null"], format: int64, description: Of the part's first event.}
              count: *integer
              version: {type: [integer, "null"], format: int64, description: "With expect, the version after the part."}
              removed: {type: integer, format: int64, description: "With trim, the number of removed events."}
              timer:
                type: [string, "null"]
                description: >-
                  With delay or at, the id of the first timer. A repeat derives it from the
                  request's parts, and has null unless such a timer waits or is cancelled. It also
                  has null if the transaction's first event is a timer that has fired.
              due: *due
              cancelled:
                type: boolean
                description: >-
                  With cancel, whether the timer never fires. The timer part of a repeat has it only
                  if its first timer is cancelled.
    Removed:
      description: >-
        The members in unreached serve the events until they have applied the removal. The fields
        from dry_run to before_time repeat the request as the node understood it. After a dry run,
        removal is null.
      type: object
      required: [events, bytes, at_least, unreached]
      properties:
        events: *integer
        bytes: *integer
        at_least: {type: boolean, description: Counting stopped early or the node lags.}
        unreached: {type: array, items: *integer, description: Members without the removal.}
        timers: {type: integer, format: int64, description: The waiting timers that go too.}
        dry_run: {type: boolean}
        now: {type: boolean}
        tree: {type: boolean}
        namespace: {type: [string, "null"]}
        id: {type: [string, "null"], description: The removed event.}
        before_id: {type: [string, "null"]}
        before_time: {type: [string, "null"]}
        removal: {type: [string, "null"], description: The id for POST /erasures.}
    Namespace:
      type: object
      required: [namespace, events, bytes, first, last]
      properties:
        namespace: *name
        events: *integer
        bytes: *integer
        first: &edge {type: object, properties: {id: *id, timestamp: *timestamp}}
        last: *edge
        version: *integer
        at_most: {type: boolean, description: The counts are upper bounds.}
    Policy:
      type: object
      required: [pattern]
      properties:
        pattern: *name
        age_ms: &integer_or_null {type: [integer, "null"], format: int64}
        events: *integer_or_null
        bytes: *integer_or_null
        last: *integer_or_null
        done_by: {type: array, items: {type: string}}
        keep_ms: *integer_or_null
        keep_after_done_ms: *integer
        obstacle: {type: string, description: Why done_by removes nothing now.}
        skips_leading_dots: &skips_dots
          type: boolean
          description: It has the rule from before format 5, and misses names such as /files/.env.
        reaches_links: &reaches_links
          type: boolean
          description: It has that rule, and may match names in /.links without beginning so.
    PolicyPreview:
      type: object
      required: [events, bytes, at_least, text]
      properties:
        events: *integer
        bytes: *integer
        at_least: {type: boolean, description: Counting stopped early.}
        skips_leading_dots: *skips_dots
        reaches_links: *reaches_links
        text: &remark {type: string, description: A remark for people. It may be empty.}
    Change:
      description: >-
        A change is answered when the connected members have it, or after two seconds. One node
        applies overlapping changes of a token in turn. If they go to different nodes, one of them
        replaces the whole token.
      type: object
      required: [everywhere, text]
      properties:
        everywhere: &everywhere
          type: boolean
          description: All members have the change. Otherwise text names those that lack it.
        skips_leading_dots: *skips_dots
        reaches_links: *reaches_links
        text: *remark
    NewToken:
      type: object
      required: [everywhere, text, token]
      properties:
        everywhere: *everywhere
        text: *remark
        token: {type: string, pattern: "^weir_", description: The secret.}
    Token:
      type: object
      required: [name, produce, consume, trim, monitor, delegate, admin, url, expires]
      properties:
        name: {type: string}
        produce: *rights
        read: *rights
        consume: *rights
        trim: *rights
        monitor: {type: boolean}
        delegate: {type: boolean}
        admin: {type: boolean}
        url: {type: boolean}
        connections_max: {type: integer, format: int64}
        expires: {type: [string, "null"], format: date-time}
    Login:
      description: A source, a rule or a block. A rule also has the keys of a token.
      type: object
      required: [kind]
      properties:
        kind: {type: string, examples: [source, rule, block]}
        name: {type: string, description: Of a source or a rule.}
        issuer: {type: string}
        audience: {type: string}
        issuer_ca: {type: string, description: In PEM.}
        fixed_keys: {type: boolean, description: Nodes do not fetch the issuer's keys.}
        key_ids: {type: array, items: {type: string}, description: Of the keys that this node uses.}
        authority: {type: string, description: In PEM.}
        source: {type: string, description: Of a rule or a block.}
        claims: {type: array, items: {type: string, examples: [groups=warehouse]}}
        anyone: {type: boolean}
        login: {type: string, description: The blocked subject or common name.}
        produce: *rights
        read: *rights
        consume: *rights
        trim: *rights
        monitor: {type: boolean}
        delegate: {type: boolean}
        admin: {type: boolean}
        url: {type: boolean}
        connections_max: {type: integer, format: int64}
        expires: {type: [string, "null"], format: date-time}
    Clients:
      type: object
      required: [clients, omitted]
      properties:
        clients:
          type: array
          items:
            type: object
            required: [token, connections, connections_max, received_bytes, sent_bytes, refused, devices]
            properties:
              token: {type: string, examples: [shop, (none)]}
              connections: {type: integer, format: int64}
              connections_max: {type: [integer, "null"], format: int64}
              received_bytes: {type: integer, format: int64}
              sent_bytes: {type: integer, format: int64}
              refused: {type: integer, format: int64}
              devices: {type: integer, format: int64, description: The connections of MQTT.}
        omitted: {type: integer, format: int64}
    Follower:
      description: A number is null while it is unknown. Later versions may add kinds and states.
      type: object
      required: [name, kind, state, stalled]
      properties:
        name: *string
        kind: {type: string, examples: [worker, link, incoming, archive, backup, processor]}
        state: {type: string, examples: [stuck, silent, failing, behind, partial, unknown, away, paused, ok]}
        stalled: *boolean
        lag_events: {type: [integer, "null"], format: int64}
        lag_at_least: *boolean
        lag_ms: {type: [integer, "null"], format: int64}
        heard_ago_ms: {type: [integer, "null"], format: int64}
        parked: {type: [integer, "null"], format: int64}
        parked_at_least: *boolean
        skipped: *integer
        consumers: *integer
        reason: {type: [string, "null"]}
        report_every_ms: *integer
    Subscription:
      description: >-
        The object of weir subscriptions show --output json, without to_retry and to_retry_bound.
        parked also counts events that were retried since; the waiting ones are in
        /$weir/parked/NAME.
      type: object
      required: [name, generation, cursor]
      properties:
        name: *string
        generation: *id
        patterns: {type: array, items: *name}
        names: {type: array, items: *name}
        attributes: &matches
          type: array
          items: {type: object, properties: {key: *string, value: *string, value_base64: *string}}
        any_attributes: *matches
        not_before: {type: [string, "null"], format: date-time}
        order: {type: string, enum: [arrival, stable]}
        group_key: *string
        concurrency: *integer
        attempts: *integer
        ack_wait_ms: *integer
        retry_delay_ms:
          type: integer
          format: int64
          description: The delay in effect. 0 means at once, as in a Redis group.
        retry_delay_max_ms: *integer
        paused: *boolean
        rate: {type: [string, "null"], examples: [100/1s]}
        checkpoint_every: *integer
        checkpoint_after_ms: *integer
        queue: *integer
        transient: *boolean
        cursor: *cursor
        lag_events: *integer_or_null
        lag_ms: *integer_or_null
        void_creations: *integer
        void_last: *id_or_null
        coordinator: *integer_or_null
        consumers: *integer_or_null
        in_flight: *integer_or_null
        waiting: *integer_or_null
        delayed: *integer_or_null
        delivered: *integer_or_null
        redelivered: *integer_or_null
        acknowledged: *integer_or_null
        parked: *integer_or_null
        at_open_limit: *boolean
        skips_leading_dots: *skips_dots
        attached:
          type: array
          items:
            type: object
            properties:
              client: *string
              number: *integer
              actor: *integer
              in_flight: *integer
              attached_ms: *integer
              delivered: *integer
              acknowledged: *integer
        gone: {anyOf: [{$ref: "#/components/schemas/Gone"}, {type: "null"}]}
        skipped: {$ref: "#/components/schemas/Skipped"}
    Skipped:
      description: The unfinished jobs that a creation, reset or deletion gives up.
      type: object
      required: [events, removed, at_least, text]
      properties:
        events: *integer
        removed: {type: integer, format: int64, description: Those of them that a policy may then remove.}
        at_least: {type: boolean, description: There may be more.}
        text: *remark
    FailedLeases:
      description: |-
        Each lease succeeds or fails by itself.

        | `type` | why the lease has failed |
        |---|---|
        | `taken_over` | it had ended, and another worker has the event now |
        | `ended` | it had ended, and the event will be delivered again |
        | `finished` | the event is acknowledged, parked or removed already; not for `ack` |
        | `reset` | the subscription was reset, or deleted and created again |
      type: array
      items:
        type: object
        required: [lease, type, detail]
        properties:
          lease: *string
          type: {type: string, enum: [taken_over, ended, finished, reset]}
          detail: *string
    Status:
      description: The object of weir status --output json.
      type: object
      required: [version, uptime_seconds, cluster, node, cursor]
      properties:
        version: *string
        uptime_seconds: {type: number}
        cluster: &cluster_name {type: object, properties: {name: *string, uuid: *string}}
        node: &node_name {type: object, properties: {uuid: *string, actor: *integer}}
        cursor: *cursor
        events: *integer
        bytes: *integer
        namespaces: *integer
        connections: *integer
        devices: {type: integer, format: int64, description: The connections of MQTT.}
        subscriptions: *integer
        memory_bytes: {type: integer, format: int64, description: The memory of the log's caches and buffers.}
        resident_bytes: {type: integer, format: int64, description: The resident memory of the whole process.}
        disk_used_bytes: *integer
        disk_free_bytes: *integer
        index_behind: *integer
        log_bytes: *integer
        removals_pending: *integer
        compaction_bytes: *integer
        user_events: *integer
        user_namespaces: *integer
        alarms: {type: array, items: *string}
        access: {type: string, enum: ["on", "off"]}
    Cluster:
      description: >-
        The object of weir cluster status --output json. The glossary in
        docs/internals/architecture.md explains frontier, chunk, scrub and seal.
      type: object
      required: [cluster, node, phase, may_produce, members, alarms]
      properties:
        cluster: *cluster_name
        node: *node_name
        phase: *string
        may_produce: *boolean
        why_not: *string
        frontier: *integer
        waits_for: *integer_or_null
        events_applied: *integer
        events_duplicate: *integer
        copies_per_event: {type: number}
        damaged_chunks: *integer
        repaired_chunks: *integer
        scrub: {type: object, properties: {checked: *integer, total: *integer}}
        text: *string
        format: *integer
        leader: *integer_or_null
        voters: {type: array, items: *integer}
        why_no_leader: {type: string, description: Empty unless requests fail for lack of a leader.}
        unavailable:
          description: The kinds of requests that fail at this node now.
          type: array
          items: {type: string, enum: [plain_produce, numbered_produce, linearizable_read]}
        members: {type: array, items: {$ref: "#/components/schemas/Member"}}
        alarms: {type: array, items: {type: object, properties: {code: *string, text: *string}}}
    Member:
      type: object
      required: [actor, node, state]
      properties:
        actor: *integer
        node: *string
        state: *string
        is_self: *boolean
        is_connected: *boolean
        is_encrypted: *boolean
        is_source_direct: *boolean
        source: *integer_or_null
        address: *string
        version: *string
        run: *integer
        held: *integer
        claimed: *integer
        lag: {type: integer, format: int64, description: 1 if this node is known to lack events of the member.}
        lag_ms: {type: [integer, "null"], format: int64, description: Null if the lag is unknown.}
        alarms:
          description: The member's alarms. Null if it is not connected, or has not sent them yet.
          type: [array, "null"]
          items: {type: object, properties: {code: *string, text: *string}}
        promised: *integer
        seal: *integer_or_null
        verified: *string
        diverged: {type: [object, "null"], properties: {actor: *integer, since: *integer}}
    Problem:
      type: object
      required: [type, title, status, detail]
      properties:
        type: {type: string, pattern: "^urn:weir:", description: For programs. It never changes.}
        title: *string
        status: *integer
        detail: {type: string, description: A sentence for people.}
        detail_code: *detail_code
        parameter: {type: string, description: "With unknown_parameter, its name."}
        cursor: *cursor
        restored_cursor: {type: string, description: "With other_cluster after a restore, where to go on."}
        id: {type: [string, "null"], description: "With no_reply, the stored request."}
        version: {type: integer, format: int64, description: "With version_conflict, the namespace's version."}
        part: {type: integer, format: int64, description: "The index of a transaction's failed part, from 0."}
        namespace: {type: string, description: The namespace of that part.}
        expectation: {type: string, enum: [too_low, too_high]}
        maybe: *maybe
        first_number: *first_number
        last_number: *integer
        first_remaining_number: {type: integer, format: int64, description: "With gone, the first number after the gap."}
        failed: {$ref: "#/components/schemas/FailedLeases"}
        settled: *integer
        replayed: *integer
        skipped: *integer
