# The configuration of weir-server: every key, with its default.
#
#   weir-server --config /etc/weir/weir.yaml
#   weir-server --config /etc/weir/weir.yaml --check-config    checks this file, prints every setting
#
# A flag overrides an environment variable, which overrides this file, which overrides the default.
# The flag and the variable of each key are in brackets. "auto" lets weir-server choose. An unknown
# key or an invalid value is an error: the server says where it is, and exits with status 2.

# --- This node ---------------------------------------------------------------------------------

# The directory for the events. It is created if it is missing, but its parent must exist. A relative
# path starts at the working directory of the server; with systemd that is /var/lib/weir,
# and /var/lib/weir-NAME for weir-server@NAME.
# [-d, --data-dir; WEIR_DATA_DIR]
data_dir: ./weir-data

# The name for a new cluster, 1 to 128 bytes. A cluster with events or several members keeps its name.
# [--cluster-name; WEIR_CLUSTER_NAME]
cluster_name: weir

# The number of this node, which is part of the id of every event that it accepts: 1 to 65535, and
# different for each node of a cluster. auto: the cluster gives a new node a free number; the first
# node gets 1. A data directory keeps its number, so a number given here must match it, unless
# its node never had events or other members: that node is replaced with a new one.
# [-A, --actor-id; WEIR_ACTOR_ID]
actor_id: auto

# --- Where it listens --------------------------------------------------------------------------

# Addresses or names, each with or without a port: 127.0.0.1, [::1]:3000, db1.example:3001.
# '*' means every address of this machine. At most 16; [] for none, if there is a socket.
# With a certificate (below), clients on other machines must use TLS. An address that begins with tls:
# (tls:*, tls:db1.example:3001) accepts only TLS, even from this machine, and no other nodes; one that
# begins with plain: also accepts unencrypted clients from anywhere.
# [--listen, repeatable; WEIR_LISTEN, separated by commas]
listen:
  - 127.0.0.1

# The TCP port for addresses without one: 1 to 65535, or 0 for a free port (the line "ready: native"
# on stderr shows it). [-p, --port; WEIR_PORT]
port: 3000

# The path of a Unix socket to listen on as well, at most 107 bytes; '' for none. Its mode is 0660.
# [--socket; WEIR_SOCKET]
socket: ''

# Whether the node's own user and root may do everything when they come through a Unix socket: that one,
# or the file `socket` in data_dir, which every node has. false: they need a token like others.
# [WEIR_SOCKET_ADMIN]
socket_admin: true

# The file with the token of an administrator, readable only by its owner; '' for none. With it, clients
# need a token from the first start on (weir access on). A later weir access off or remove stays in force.
# To make one: echo weir_$(head -c 32 /dev/urandom | basenc --base64url | tr -d =) > FILE
# [WEIR_ADMIN_TOKEN_FILE]
admin_token_file: ''

# Whether a connection that comes from the address that it goes to counts as one from this machine, which
# is served while access is off, may use plain text, and may join without the secret. Set it to false
# where ports are forwarded from that address, as in rootless containers: then only loopback and Unix
# sockets count. [WEIR_OWN_ADDRESS_IS_LOCAL]
own_address_is_local: true

# The files, in PEM format, with the certificate that clients check when they connect with TLS, followed
# by those of the authorities between it and the one that they trust, and with its key, which must not
# have a password. Both or neither ('': no TLS). New files are noticed, and used for new connections.
# [--tls-certificate; WEIR_TLS_CERTIFICATE_FILE]
tls_certificate_file: ''

# [--tls-key; WEIR_TLS_KEY_FILE] The file with the key of that certificate.
tls_key_file: ''

# How many client connections may be open at once; further ones are told so and closed. 1 to 1000000,
# but never more than the system's limit of open files allows. auto: as many as fit into half of
# max_memory_mb, at 16 KiB each, or 24 KiB with a certificate. [WEIR_CONNECTIONS_MAX]
connections_max: auto

# Who may use the native protocol, as weir, libweir and links do. local: this machine, and others only when
# clients need a token (weir access on). open: everyone who can connect. Members need neither. [WEIR_NATIVE]
native: local

# Who may use HTTP, which the same addresses speak. local: this machine, and others only when clients need
# a token (weir access on). open: everyone who can connect. off: nobody. [WEIR_HTTP]
http: local

# Web pages that may use this node, by where they are from: https://HOST or http://HOST:PORT, as the
# browser shows it; at most 16. Pages from the node's own address may always use it. [WEIR_HTTP_ORIGINS,
# separated by commas]
http_origins: []

# Names, without a port, by which HTTP clients without a token may call this node, besides localhost, its IP
# addresses, names without dots and the one in `advertise`; at most 16. This keeps out web pages whose
# name was made to lead here. [WEIR_HTTP_NAMES, separated by commas]
http_names: []

# true: events that come over HTTP keep their request's traceparent header as an attribute, if it is
# valid, also in transactions. An event goes without it if it has its own, is near a limit of
# attributes, or is in a request of over 8 MiB. [WEIR_HTTP_TRACEPARENT]
http_traceparent: false

# Who may use the Redis protocol, which the same addresses speak. local: this machine, and others only when
# clients need a token (weir access on). open: everyone who can connect. off: nobody. [WEIR_REDIS]
redis: local

# What Redis clients read. local: XREAD, XRANGE and XLEN read this node's log, which may lag. linearizable:
# every read sees the writes that any node has acknowledged, and fails without a majority. [WEIR_REDIS_READS]
redis_reads: local

# Who may use MQTT, which the same addresses speak. local: this machine, and others only when clients need
# a token (weir access on). open: everyone who can connect. off: nobody. [WEIR_MQTT]
mqtt: local

# --- Other nodes -------------------------------------------------------------------------------

# Addresses or names of other nodes of the cluster, each with or without a port (default: this node's
# port); at most 16. One reachable node is enough to join a cluster: this node learns the others from
# it. New nodes that have each other as peers found a cluster together; a new node without peers is a
# cluster of its own. Every address of a name is a peer.
# [--peer-addr, repeatable; WEIR_PEERS, separated by commas]
peers: []

# The address or name at which other nodes reach this one, with or without a port. '': the address
# that it listens on, if there is only one; otherwise the others cannot connect to this node, and it
# connects to them. [--advertise; WEIR_ADVERTISE]
advertise: ''

# The file with the secret that the nodes of a cluster share: 16 to 1024 bytes, the same on every
# node, and readable only by its owner (head -c 32 /dev/urandom | base64 > FILE; chmod 600 FILE).
# It is required if this node has peers and listens on more than loopback. Without it, only nodes on
# this machine are accepted. Nodes that have it encrypt the traffic between them.
# [WEIR_CLUSTER_SECRET_FILE]
cluster_secret_file: ''

# A second secret that this node accepts while the secret is being changed; see docs/access.md.
# [WEIR_CLUSTER_SECRET_OTHER_FILE]
cluster_secret_other_file: ''

# auto: connections between nodes that cannot encrypt, because they have no secret, are plain text.
# required: they are refused. [WEIR_CLUSTER_TLS]
cluster_tls: auto

# true: a new data directory founds a cluster at once, without asking its peers first. Use it only for
# the first start of one node of a new cluster; later it has no effect. [--bootstrap; WEIR_BOOTSTRAP]
bootstrap: false

# How long another member may be silent before this node ends their connection: 2s to 20s. The waits
# for leaders, voters and new connections grow in proportion. Raise it on all members if machines or
# networks are slow. [--cluster-timeout TIME; WEIR_CLUSTER_TIMEOUT]
cluster_timeout: 2s

# How long a worker, link, archive, backup or processor may be silent before it counts as stalled:
# 1s to 3600s. Use the same on all members. [--follower-timeout TIME; WEIR_FOLLOWER_TIMEOUT]
follower_timeout: 60s

# How long a starting node waits for members that do not answer before it accepts events, in
# milliseconds: 0 to 3600000. It asks them which of its own events they have, because its disk may have
# lost some. [--start-wait TIME, for example 5s; WEIR_START_WAIT_MS]
start_wait_ms: 5000

# How long the node goes on serving after SIGTERM while /readyz fails, in milliseconds: 0 to 600000.
# Set it to the time that your load balancer needs to notice. [--stop-delay TIME, for example 5s;
# WEIR_STOP_DELAY_MS]
stop_delay_ms: 0

# A namespace, such as /nodes, in which the node stores an event when it starts and when it stops.
# Set peers first: a node with events cannot join another cluster.
# Empty: none. [WEIR_LIFECYCLE_EVENTS]
lifecycle_events: ''

# --- Memory and threads ------------------------------------------------------------------------

# Memory for caches and buffers in MiB, 1 to 16777216; a value below 64 is raised to 64.
# auto: 512, but at most half of the memory limit of the container or service (its cgroup).
# --check-config shows how it is divided. [-M, --max-memory; WEIR_MAX_MEMORY_MB]
max_memory_mb: auto

# The part of that memory that holds the newest events, in MiB: consumers that are not further behind
# than this are served from memory. 1 to half of max_memory_mb. auto: an eighth of it, at most 512.
# [WEIR_RECENT_CACHE_MB]
recent_cache_mb: auto

# Threads that serve connections, 1 to 64. auto: one less than the number of cores, but at least one, or
# two with a certificate: the first one also serves the other nodes, and leaves TLS to the others.
# [--io-threads; WEIR_IO_THREADS]
io_threads: auto

# Threads that read old events from the disk, 1 to 64. auto: one for each core, from 2 to 4.
# [WEIR_READ_THREADS]
read_threads: auto

# --- Events ------------------------------------------------------------------------------------

# How new events are stored and sent: lz4 or none. Events that are already stored do not change.
# [WEIR_COMPRESSION]
compression: lz4

# Attributes that the index leaves out, at most 16. A * at the end stands for any rest. A read by
# such an attribute scans the log. [WEIR_UNINDEXED_ATTRIBUTES, separated by commas]
unindexed_attributes: []

# The maximum size of one event's data, in bytes: 1 to 67108864. [WEIR_MAX_EVENT_BYTES]
max_event_bytes: 1048576

# How long a request waits for something that must arrive first (its parent, or the cursor in
# "after"), unless the request says otherwise, in milliseconds: 0 to 3600000. [WEIR_AFTER_TIMEOUT_MS]
after_timeout_ms: 1000

# For a produce that names no replicas. 2: while a nearby member keeps up, the answer waits until that
# member has stored the events too. 1: it waits for no other member. [WEIR_DEFAULT_REPLICAS]
default_replicas: 2

# When the disk has less free space than this, in MiB, new events are refused. Reading still works, and
# events are accepted again when there is enough space. 0 to 1073741824. auto: a twentieth of the file
# system, at least 16 and at most 1024, or more if the node needs that to start again.
# [WEIR_DISK_RESERVE_MB]
disk_reserve_mb: auto

# The number of days in which all stored events are read and checked once; damaged ones are fetched
# from other nodes. 0 to 3650, 0: never. [WEIR_SCRUB_DAYS]
scrub_days: 7

# --- Log ---------------------------------------------------------------------------------------

log:
  # error, warning, info, debug or trace. Only `parts` can make the part audit quieter than info.
  # [-L, --log LEVEL; WEIR_LOG_LEVEL]
  level: info

  # Levels for single parts, for example {store: debug, net: warning}; at most 16. The parts are server
  # (start and stop), net (connections), node (requests), cluster (other nodes), audit and store.
  # [-L, --log PART=LEVEL, repeatable; WEIR_LOG_PARTS, PART=LEVEL separated by commas]
  parts: {}

  # stderr (in the journal's format if stderr is the journal), journal (always in that format), or the
  # path of a file, which SIGHUP reopens after rotation. [-o, --log-dest; WEIR_LOG_DEST]
  dest: stderr
