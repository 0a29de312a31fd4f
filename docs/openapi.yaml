openapi: 3.1.0
info:
  title: weir
  version: "1"
  description: >-
    The HTTP interface of a weir node. The manual is docs/http.md. Every GET also works as HEAD.
    Unknown parameters are errors, but answers may gain keys in later versions. Every answer names
    the node's cluster in the header Weir-Cluster. Any request may send that uuid as If-Weir-Cluster,
    and a node of another cluster then answers 421.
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
        - $ref: "#/components/parameters/not-before"
        - $ref: "#/components/parameters/order"
        - $ref: "#/components/parameters/limit"
        - $ref: "#/components/parameters/data"
        - $ref: "#/components/parameters/linearizable"
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
        - {name: follow, in: query, description: Go on with new events., schema: {type: boolean}}
        - {name: cursors, in: query, description: Give each event a cursor., schema: {type: boolean}}
        - name: last
          in: query
          description: Start this many events before the end.
          schema: {type: integer, minimum: 1}
        - name: until
          in: query
          description: End with this event. The id need not exist.
          schema: {$ref: "#/components/schemas/Id"}
        - name: before
          in: query
          description: End before this event. Together with last, it pages backward.
          schema: {$ref: "#/components/schemas/Id"}
        - name: latest
          in: query
          description: Only the event with the highest id of each namespace.
          schema: {type: boolean}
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
          description: Fail with 410 at removed events, or continue with a notice.
          schema: {type: string, enum: [fail, continue], default: fail}
        - name: on-restore
          in: query
          description: Fail with 400 if a cursor is ahead of the backup that was restored, or continue.
          schema: {type: string, enum: [fail, continue], default: fail}
        - name: backwards
          in: query
          description: Read the numbered events of one namespace, newest first.
          schema: {type: boolean}
        - name: raw
          in: query
          description: Send only the data of the events, back to back; 404 if there are none.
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
          description: The events, in the format that Accept selects.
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
          schema: {type: array, items: {type: string, examples: [colour=red]}}
        - name: parent
          in: query
          description: The event that these events follow.
          schema: {$ref: "#/components/schemas/Id"}
        - name: ttl
          in: query
          description: Remove the events after this time. A token needs the right to trim.
          schema: {$ref: "#/components/schemas/Duration"}
        - name: replicas
          in: query
          description: Wait until this many nodes have the events.
          schema: {type: integer, minimum: 1}
        - name: expect
          in: query
          description: Number the events if the namespace is at this version, or any, none or exists.
          schema: {type: string, pattern: "^(any|none|exists|[0-9]+)$", examples: [any]}
        - name: reply
          in: query
          allowEmptyValue: true
          description: >-
            Wait for the first child of the event in this namespace, and answer with its data.
            Without a value, the namespace is that of the event followed by /reply.
          schema: {type: string, examples: [/replies]}
        - name: once
          in: query
          description: With "no", ignore Idempotency-Key and the Producer headers.
          schema: {type: string, enum: ["no"]}
        - name: split
          in: query
          description: Store each line, array element or CloudEvent of the body as an event.
          schema: {type: string, enum: [lines, array, cloudevents]}
        - name: header
          in: query
          description: Keep these request headers as attributes, with names in lower case.
          schema: {type: array, items: {type: string, examples: [X-GitHub-Event]}}
        - name: key-header
          in: query
          description: Use this request header as the idempotency key.
          schema: {type: string, examples: [Webhook-Id]}
        - {name: Content-Encoding, in: header, schema: {type: string, enum: [gzip, x-gzip]}}
        - name: Idempotency-Key
          in: header
          description: Requests with the same key and namespace are stored once.
          schema: {type: string, minLength: 1, maxLength: 255}
        - {name: Producer-Id, in: header, description: The sender's name., schema: {type: string}}
        - name: Producer-Epoch
          in: header
          description: A number that rises each time the sender starts.
          schema: {type: integer, minimum: 0}
        - name: Producer-Seq
          in: header
          description: Counts the requests of an epoch to one namespace.
          schema: {type: integer, minimum: 0}
      requestBody: &produce_body
        description: >-
          Without split, a body is the data of one event, unless it is application/x-ndjson.
          Content-Type and the ce- headers of CloudEvents become attributes.
        content:
          "*/*": {}
          application/x-ndjson:
            schema: {$ref: "#/components/schemas/NewEvent"}
      responses: &produce_responses
        "200":
          description: The split body had no events. With reply, the data of the reply.
          headers:
            Weir-Id: &reply_id {description: The reply., schema: {$ref: "#/components/schemas/Id"}}
            Weir-Parent: &request_id
              description: The request that the reply answers.
              schema: {$ref: "#/components/schemas/Id"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Produced"}}
            "*/*": {}
        "201":
          description: The events are on disk.
          content: &produced {application/json: {schema: {$ref: "#/components/schemas/Produced"}}}
        "202": {description: Fewer nodes than replicas have the events so far., content: *produced}
        "502":
          description: The data of a reply that has the attribute error.
          headers:
            Weir-Id: *reply_id
            Weir-Parent: *request_id
            Weir-Error:
              description: The first 256 bytes of the attribute, percent-encoded.
              schema: {type: string}
          content: {"*/*": {}}
        default: *problem
    delete:
      operationId: removeEvents
      summary: Remove the events of the namespace that the parameter names
      parameters: &remove_parameters
        - $ref: "#/components/parameters/namespace"
        - $ref: "#/components/parameters/now"
        - $ref: "#/components/parameters/dry-run"
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
        - name: before
          in: query
          description: Only events before this id or time. A text that could be both is refused, as is an id of an unknown actor.
          schema: {type: string, examples: [10m]}
      responses: &remove_responses
        "200":
          description: The events are removed.
          content: {application/json: {schema: {$ref: "#/components/schemas/Removed"}}}
        default: *problem
    head:
      operationId: checkEvents
      summary: Check a sender's URL and token, or get the headers of a read
      description: Takes the parameters of POST or of GET, and stores nothing.
      security: *with_url_token
      responses: &check_responses
        "200": {description: The token may produce or read here.}
        default: {description: The status of the error.}
    options:
      operationId: allowWebhook
      summary: Answer the handshake of CloudEvents webhooks, or a browser's preflight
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
          generated clients should use /events with the parameter namespace.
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
      parameters:
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
        - {name: Content-Encoding, in: header, schema: {type: string, enum: [gzip, x-gzip]}}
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
          description: The transaction has no events. Its conditions hold, and its trims are done.
          content: &transacted {application/json: {schema: {$ref: "#/components/schemas/Transacted"}}}
        "201": {description: A majority of the nodes has the events on disk., content: *transacted}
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
        - $ref: "#/components/parameters/wait-for"
        - $ref: "#/components/parameters/timeout"
      responses:
        "200":
          description: The event, or with raw its data, whose type is the attribute content-type.
          headers:
            Weir-Number: {description: "With raw, the event's number.", schema: {type: integer}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Event"}}
            "*/*": {}
        default: *problem
    delete:
      operationId: removeEvent
      summary: Remove one event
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
                  namespaces: {type: integer}
                  events: {type: integer}
                  bytes: {type: integer}
                  last_timestamp: {type: string, format: date-time, description: Absent without namespaces.}
                  at_most: {type: boolean, description: The counts are upper bounds.}
        default: *problem

  /subscriptions:
    get:
      operationId: listSubscriptions
      summary: List the durable subscriptions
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
      parameters:
        - $ref: "#/components/parameters/from"
        - $ref: "#/components/parameters/since"
        - $ref: "#/components/parameters/from-number"
        - $ref: "#/components/parameters/patterns"
        - $ref: "#/components/parameters/attr"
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
        - name: attempts
          in: query
          description: Park an event after this many failed attempts.
          schema: {type: integer, minimum: 0}
        - name: ack-wait
          in: query
          description: The duration of a lease.
          schema: {$ref: "#/components/schemas/Duration"}
        - name: concurrency
          in: query
          description: At most this many consumers get events at once.
          schema: {type: integer, minimum: 1}
        - name: queue
          in: query
          description: Stop reading when this many events of one key wait.
          schema: {type: integer, minimum: 1}
        - name: checkpoint-every
          in: query
          description: Save the position after this many events.
          schema: {type: integer, minimum: 1}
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
            Weir-Skipped: {description: The unfinished jobs that it had., schema: {type: integer}}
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
      description: Needs an administrator. Without ids, all parked events are meant.
      parameters: &parked_parameters
        - name: id
          in: query
          description: A parked event, or its original. It may be repeated.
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
              schema: {type: object, required: [retried], properties: {retried: {type: integer}}}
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
                properties: {discarded: {type: integer}}
        default: *problem

  /subscriptions/{name}/replay:
    parameters: *subscription_name
    post:
      operationId: replayParkedEvents
      summary: Produce parked events again, for every reader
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
                properties: {replayed: {type: integer}, skipped: {type: integer}}
        default: *problem

  /subscriptions/{name}/next:
    parameters: *subscription_name
    post:
      operationId: leaseEvents
      summary: Get the next events, each with a lease
      parameters:
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 1}}
        - name: wait
          in: query
          description: Wait this long for the first event, 5 minutes at most.
          schema: {$ref: "#/components/schemas/Duration"}
        - name: request
          in: query
          description: A repeat with the same text returns the same events, unless the coordinator has just crashed.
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
                  ack_wait_ms: {type: integer}
                  events: {type: array, items: {$ref: "#/components/schemas/Event"}}
                  gone: {$ref: "#/components/schemas/Gone"}
        default: *problem

  /subscriptions/{name}/ack:
    parameters: *subscription_name
    post:
      operationId: acknowledgeEvents
      summary: Report leased events as done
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
                  settled: {type: integer}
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
          description: Deliver the events again after this time.
          schema: {$ref: "#/components/schemas/Duration"}
        - name: reason
          in: query
          description: A text that is kept if the events are parked.
          schema: {type: string, examples: [bounced]}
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
      summary: Report that the owner of a bookmark is alive
      parameters:
        - name: reason
          in: query
          description: Why it is stuck. The text is cut to 480 bytes.
          schema: {type: string, examples: [full]}
        - name: ended
          in: query
          description: Its run has ended as planned.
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
      parameters:
        - &policy_pattern
          name: pattern
          in: query
          description: The pattern of the policy. It is required.
          schema: {type: string, examples: [/logs/**]}
        - name: age
          in: query
          description: Keep events for this long.
          schema: {$ref: "#/components/schemas/Duration"}
        - name: events
          in: query
          description: Keep this many events of all matching namespaces together.
          schema: {type: integer, minimum: 1}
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
      parameters: [*policy_pattern]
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
          schema: {type: string, examples: [90d, "2027-01-31T10:00:00Z", never]}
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
    bearer: {type: http, scheme: bearer, description: A token of weir access add or weir access derive.}
    basic:
      type: http
      scheme: basic
      description: Any user name, with a token as the password. Ignored in requests of browsers.
    url:
      type: apiKey
      in: query
      name: token
      description: A derived token, or one that was made with --url, to follow streams or to produce. Also named access_token.

  parameters:
    namespace:
      name: namespace
      in: query
      description: The namespace, if the path does not name it.
      schema: {type: string, examples: [/food/eggs]}
    patterns:
      name: namespace
      in: query
      description: Only events whose namespace matches one of these patterns.
      schema: {type: array, items: {type: string, examples: [/food/**]}}
    from:
      name: from
      in: query
      description: Start at beginning, end, an event's id or a cursor.
      schema: {type: string, examples: [beginning]}
    since:
      name: since
      in: query
      description: Start at this time.
      schema: {$ref: "#/components/schemas/Time"}
    from-number:
      name: from-number
      in: query
      description: Start at this number of one namespace.
      schema: {type: integer, minimum: 1}
    attr:
      name: attr
      in: query
      description: Only events with these attributes, each as KEY=VALUE.
      schema: {type: array, items: {type: string, examples: [colour=red]}}
    not-before:
      name: not-before
      in: query
      description: Only events that are not older.
      schema: {$ref: "#/components/schemas/Time"}
    order:
      name: order
      in: query
      description: The stable order is the same for every reader, on every node.
      schema: {type: string, enum: [arrival, stable], default: arrival}
    limit:
      name: limit
      in: query
      description: End after this many items.
      schema: {type: integer, minimum: 1}
    data:
      name: data
      in: query
      description: With json, data that is JSON comes as a JSON value instead of a string.
      schema: {type: string, enum: [text, json], default: text}
    linearizable:
      name: linearizable
      in: query
      description: First wait for every numbered event that was acknowledged before.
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
      description: The query parameters may also come as a JSON object, with _ or - in their names.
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
      description: An error.
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Subscription:
      description: The subscription.
      content: {application/json: {schema: {$ref: "#/components/schemas/Subscription"}}}

  schemas:
    Id: {type: string, pattern: "^[0-9]{25}$", examples: ["0000000000000000000100001"]}
    Cursor: {type: string, pattern: "^c", description: Works on every node of one cluster.}
    Duration: {type: string, examples: [500ms, 20s, 1h]}
    Time: {type: string, examples: [10m, yesterday, "2026-11-21T10:00:00Z"]}
    Event:
      type: object
      required: [id, namespace, timestamp, parent, attributes]
      properties:
        id: &id {$ref: "#/components/schemas/Id"}
        namespace: &name
          description: A string, or an object if the bytes are not UTF-8.
          anyOf:
            - {type: string}
            - {type: object, required: [base64], properties: {base64: {type: string}}}
        timestamp: &timestamp {type: string, format: date-time}
        number: &integer {type: integer}
        ttl_ms: *integer
        parent: &id_or_null {anyOf: [*id, {type: "null"}]}
        attributes: {type: [object, "null"], additionalProperties: *name}
        data: {description: "A string; with data=json, any JSON value."}
        data_base64: {type: string, description: Replaces data if the bytes are not UTF-8.}
        cursor: &cursor {$ref: "#/components/schemas/Cursor"}
        attempt: {type: integer, description: Only in leased events.}
        lease: {type: string, description: Only in leased events.}
    NewEvent:
      description: One line of the body. Lines that were read from weir are accepted too.
      type: object
      properties:
        namespace: *name
        parent: *id_or_null
        attributes: {type: [object, "null"], additionalProperties: true}
        data: {description: "A string, or another JSON value, which is stored as compact JSON."}
        data_base64: &string {type: string}
        ttl_ms: *integer
    Mark:
      description: A line between events. The keys of Gone come with the mark gone.
      type: object
      required: [mark]
      properties:
        mark: {type: string, enum: [end, caught-up, heartbeat, error, gone]}
        cursor: *cursor
        mixed: *skipped
        remark: *string
        type: *string
        detail: *string
        names: *name
        up_to: *cursor
        partial: &boolean {type: boolean}
        lost: *boolean
        others: *boolean
        maybe: &maybe {type: boolean, description: The node cannot tell whether the reader has lost an event.}
        first_number: &first_number
          type: [integer, "null"]
          description: The first missing number of a read by number; null if it is not known.
        last_number: *integer
        first_remaining_number: *integer
    Gone:
      description: A notice of removed or lost events.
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
      type: object
      required: [id]
      properties:
        id: *id_or_null
        cursor: *cursor
        count: *integer
        nodes: {type: integer, description: "With replicas, the nodes that have the events."}
        number: *integer
        timestamp: *timestamp
        repeated: {type: boolean, description: An earlier request has stored the events.}
        mixed: &mixed {type: boolean, description: Plain events went to a numbered namespace.}
        remark: {type: string, description: "The events are stored, but something may be wrong."}
    Part:
      description: >-
        A numbered append has namespace, expect and events. A condition has namespace and expect.
        Plain events have no expect. A trim has namespace and trim.
      type: object
      additionalProperties: false
      properties:
        namespace: *name
        expect:
          description: The version that the namespace must have after the earlier parts.
          anyOf: [{type: integer, minimum: 0}, {type: string, enum: [any, none, exists]}]
        events:
          description: They must not have id, timestamp or number.
          type: array
          items: {$ref: "#/components/schemas/NewEvent"}
        trim:
          type: object
          minProperties: 1
          maxProperties: 1
          additionalProperties: false
          properties:
            keep: {type: integer, minimum: 0, description: Keep this many of the newest events.}
            before: {type: integer, minimum: 0, description: Remove the events below this number.}
    Transacted:
      description: id, number and timestamp are those of the first event.
      type: object
      required: [id, number, repeated, parts, cursor]
      properties:
        id: *id_or_null
        number: {type: [integer, "null"]}
        timestamp: *timestamp
        repeated: {type: boolean, description: An earlier request has stored the transaction.}
        mixed: *mixed
        remark: {type: string, description: "The transaction is stored, but something may be wrong."}
        cursor: *cursor
        parts:
          description: The result of each part; null for a repeat.
          type: [array, "null"]
          items:
            type: object
            required: [id, number, count, version]
            properties:
              id: *id_or_null
              number: {type: [integer, "null"], description: Of the part's first event.}
              count: *integer
              version: {type: [integer, "null"], description: "With expect, the version after the part."}
              removed: {type: integer, description: "With trim, the number of removed events."}
    Removed:
      type: object
      required: [events, bytes, at_least, unreached]
      properties:
        events: *integer
        bytes: *integer
        at_least: {type: boolean, description: Counting stopped early.}
        unreached: {type: array, items: *integer, description: Members without the removal.}
        dry_run: {type: boolean}
        now: {type: boolean}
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
        age_ms: &integer_or_null {type: [integer, "null"]}
        events: *integer_or_null
        bytes: *integer_or_null
        last: *integer_or_null
        done_by: {type: array, items: {type: string}}
        keep_ms: *integer_or_null
        keep_after_done_ms: *integer
        obstacle: {type: string, description: Why done_by removes nothing now.}
    PolicyPreview:
      type: object
      required: [events, bytes, at_least, text]
      properties:
        events: *integer
        bytes: *integer
        at_least: {type: boolean, description: Counting stopped early.}
        text: &remark {type: string, description: A remark for people. It may be empty.}
    Change:
      type: object
      required: [everywhere, text]
      properties:
        everywhere: &everywhere
          type: boolean
          description: All members have the change. Otherwise text names those that lack it.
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
        expires: {type: [string, "null"], format: date-time}
    Follower:
      description: A number is null while it is unknown. Later versions may add kinds and states.
      type: object
      required: [name, kind, state, stalled]
      properties:
        name: *string
        kind: {type: string, examples: [worker, link, archive, backup, processor]}
        state: {type: string, examples: [stuck, silent, behind, unknown, away, ok]}
        stalled: *boolean
        lag_events: {type: [integer, "null"]}
        lag_at_least: *boolean
        lag_ms: {type: [integer, "null"]}
        heard_ago_ms: {type: [integer, "null"]}
        parked: {type: [integer, "null"]}
        parked_at_least: *boolean
        consumers: *integer
        reason: {type: [string, "null"]}
        report_every_ms: *integer
    Subscription:
      description: The object of weir subscriptions show --output json.
      type: object
      required: [name, generation, cursor]
      properties:
        name: *string
        generation: *id
        patterns: {type: array, items: *name}
        names: {type: array, items: *name}
        attributes: {type: array, items: {type: object, properties: {key: *name, value: *name}}}
        not_before: {type: [string, "null"], format: date-time}
        order: {type: string, enum: [arrival, stable]}
        group_key: *string
        concurrency: *integer
        attempts: *integer
        ack_wait_ms: *integer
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
        delivered: *integer_or_null
        redelivered: *integer_or_null
        acknowledged: *integer_or_null
        parked: *integer_or_null
        at_open_limit: *boolean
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
        removed: {type: integer, description: Those of them that a policy may then remove.}
        at_least: {type: boolean, description: There may be more.}
        text: *remark
    FailedLeases:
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
        subscriptions: *integer
        memory_bytes: {type: integer, description: The memory of the log's caches and buffers.}
        resident_bytes: {type: integer, description: The resident memory of the whole process.}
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
        The object of weir cluster status --output json. The glossary in docs/operations.md
        explains frontier, chunk, scrub and seal.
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
        lag: {type: integer, description: 1 if this node is known to lack events of the member.}
        lag_ms: {type: [integer, "null"], description: Null if the lag is unknown.}
        alarms:
          description: The member's alarms. Null if it has no link, or is too old to share them.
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
        cursor: *cursor
        restored_cursor: {type: string, description: "With other_cluster after a restore, where to go on."}
        id: {type: [string, "null"], description: "With no_reply, the stored request."}
        version: {type: integer, description: "With version_conflict, the namespace's version."}
        part: {type: integer, description: "The index of a transaction's failed part, from 0."}
        namespace: {type: string, description: The namespace of that part.}
        expectation: {type: string, enum: [too_low, too_high]}
        maybe: *maybe
        first_number: *first_number
        last_number: *integer
        first_remaining_number: {type: integer, description: "With gone, the first number after the gap."}
        failed: {$ref: "#/components/schemas/FailedLeases"}
        settled: *integer
        replayed: *integer
        skipped: *integer
