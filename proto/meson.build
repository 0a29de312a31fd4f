base_sources = files(
  'base/base64.c',
  'base/bytes.c',
  'base/compress.c',
  'base/edit_distance.c',
  'base/ed25519.c',
  'base/err.c',
  'base/hash.c',
  'base/hash_table.c',
  'base/hmac.c',
  'base/message.c',
  'base/random.c',
  'base/slab.c',
  'base/tree.c',
)
base_library = static_library(
  'weir-base',
  base_sources,
  include_directories: root_include,
  dependencies: [xxhash, lz4, libcrypto],
  # With -O1, xxHash calls memcpy for every 8 bytes.
  override_options: get_option('optimization') == '1' ? ['optimization=2'] : [],
)
base = declare_dependency(link_with: base_library, include_directories: root_include)

model_sources = files(
  'model/access/access_event.c',
  'model/access/access_fold.c',
  'model/access/access_rows.c',
  'model/access/client_row.c',
  'model/access/derived_token.c',
  'model/access/login_terms.c',
  'model/access/rights.c',
  'model/access/rights_text.c',
  'model/access/token.c',
  'model/cluster/alarm.c',
  'model/cluster/cluster_row.c',
  'model/cluster/member_event.c',
  'model/cluster/peer_message.c',
  'model/cluster/strand_causes.c',
  'model/cluster/uuid.c',
  'model/events/block.c',
  'model/events/chunk.c',
  'model/events/chunk_prefix.c',
  'model/events/event.c',
  'model/events/event_id.c',
  'model/events/namespace.c',
  'model/events/slice.c',
  'model/events/thin_chunk.c',
  'model/events/version_vector.c',
  'model/mqtt/session_record.c',
  'model/mqtt/session_row.c',
  'model/numbered/gaps.c',
  'model/numbered/number_page.c',
  'model/numbered/number_range.c',
  'model/numbered/numbered.c',
  'model/numbered/page_walk.c',
  'model/numbered/series_event.c',
  'model/numbered/step.c',
  'model/numbered/timer.c',
  'model/numbered/transaction.c',
  'model/numbered/trimmed.c',
  'model/reading/attribute_match.c',
  'model/reading/filter.c',
  'model/reading/glob.c',
  'model/reading/glob_compare.c',
  'model/reading/namespace_row.c',
  'model/reading/opaque_cursor.c',
  'model/reading/position_resume.c',
  'model/reading/resume_cursor.c',
  'model/removal/accounted.c',
  'model/removal/gone_doubt.c',
  'model/removal/kept_notice.c',
  'model/removal/misdating.c',
  'model/removal/policy.c',
  'model/removal/removal.c',
  'model/removal/removal_details.c',
  'model/removal/ttl.c',
  'model/requests/error_text.c',
  'model/requests/reply.c',
  'model/requests/request_type.c',
  'model/subscriptions/checkpoint_tail.c',
  'model/subscriptions/follower.c',
  'model/subscriptions/job_reply.c',
  'model/subscriptions/lease.c',
  'model/subscriptions/parked_event.c',
  'model/subscriptions/pending.c',
  'model/subscriptions/position.c',
  'model/subscriptions/subscription_definition.c',
  'model/subscriptions/subscription_event.c',
  'model/subscriptions/subscription_fold.c',
  'model/subscriptions/subscription_rights.c',
  'model/subscriptions/subscription_row.c',
  'model/subscriptions/tuning.c',
)
model_library = static_library(
  'weir-model',
  model_sources,
  dependencies: [base],
)
model = declare_dependency(link_with: model_library, dependencies: [base])

wire_sources = files(
  'wire/envelope.c',
  'wire/piece.c',
  'wire/torn_delivery.c',
  'wire/lease_requests.c',
  'wire/removal_requests.c',
  'wire/filter_fields.c',
  'wire/frame.c',
  'wire/numbered_fields.c',
  'wire/pack.c',
  'wire/produce_tail.c',
  'wire/peer_decode.c',
  'wire/peer_encode.c',
  'wire/reply_decode.c',
  'wire/reply_encode.c',
  'wire/report_skips.c',
  'wire/request_decode.c',
  'wire/request_encode.c',
  'wire/timers_request.c',
  'wire/unpack.c',
)
wire_library = static_library(
  'weir-wire',
  wire_sources,
  dependencies: [model, msgpack],
)
wire = declare_dependency(link_with: wire_library, dependencies: [model])

tls_library = static_library(
  'weir-tls',
  files('tls/authorities.c', 'tls/file_stamp.c', 'tls/tls.c'),
  dependencies: [base, libssl, libcrypto],
)
tls = declare_dependency(link_with: tls_library, dependencies: [base, libssl, libcrypto])

# What libweir needs stands above.
if get_option('client_only')
  subdir_done()
endif

os_library = static_library(
  'weir-os',
  files('os/file_owner.c', 'os/library.c', 'os/service_manager.c', 'os/systemd_copy.c'),
  dependencies: [base, dependency('dl')],
)
os = declare_dependency(link_with: os_library, dependencies: [base])

# Only the headers: the programs load the library when they need it.
curl = dependency('libcurl', version: '>=7.66')
curl_headers = curl.partial_dependency(compile_args: true, includes: true)

fyaml = dependency('libfyaml')
yaml_library = static_library('weir-yaml', files('yaml/yaml_size.c'), dependencies: [base, fyaml])
yaml = declare_dependency(link_with: yaml_library, dependencies: [base, fyaml])

# For people and programs that speak no msgpack: the command line and HTTP.
text_library = static_library(
  'weir-text',
  files(
    'text/access_json.c',
    'text/backup_list.c',
    'text/backup_object.c',
    'text/blob_part.c',
    'text/calendar.c',
    'text/event_json.c',
    'text/event_json_plain.c',
    'text/event_json_values.c',
    'text/event_text.c',
    'text/follower_json.c',
    'text/json.c',
    'text/json_embed.c',
    'text/json_members.c',
    'text/json_scan.c',
    'text/json_string.c',
    'text/json_writer.c',
    'text/moment.c',
    'text/removal_json.c',
    'text/parse.c',
    'text/rate.c',
    'text/status_json.c',
    'text/subscription_json.c',
    'text/timer_time.c',
    'text/transaction_json.c',
  ),
  dependencies: [model, dependency('jansson')],
)
text = declare_dependency(link_with: text_library, dependencies: [model])

login_sources = files(
  'login/authority.c',
  'login/discovery.c',
  'login/jwt.c',
  'login/key_set.c',
  'login/strict_json.c',
)
login_library = static_library(
  'weir-login',
  login_sources,
  dependencies: [text, libcrypto, dependency('jansson')],
)
login = declare_dependency(link_with: login_library, dependencies: [text])
