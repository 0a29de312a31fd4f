// Turns a location and an operation into a URL and signed headers (AWS Signature Version 4).
#pragma once

#include "client-cli/bucket/credentials.h"

enum { S3_PREFIX_SIZE = 512, S3_MD5_TEXT_SIZE = 25 };

struct s3_address {
    const char *scheme; // "http" or "https"
    char host[384];     // with its port, if the endpoint names one
    char path[512];     // of the bucket, without a slash at the end; empty if the host names it
    char prefix[S3_PREFIX_SIZE]; // empty, or ends with a slash
    char region[64];
};

// The domain of Amazon's services in a region. NULL: Amazon has no region with such a name.
const char *s3_domain_of_region(const char *region);

// `location` is s3://BUCKET[/PREFIX], without a slash at the end. `endpoint` NULL: Amazon's.
// ERR_INVALID with a reason, which quotes neither: a mistaken URL may contain keys.
int s3_address_parse(const char *location, const char *endpoint, const char *region,
                     struct s3_address *out, struct reason *reason) MUST_CHECK;

// Moves the bucket's name from the path to the front of the host, unless it is there. ERR_INVALID.
int s3_address_make_virtual(struct s3_address *address, struct reason *reason) MUST_CHECK;

struct s3_parameter {
    const char *name;
    const char *value; // NULL: leave the parameter out
};

// Appends the parameters as the text of a query or a form. ERR_MEMORY.
int s3_parameters_encode(const struct s3_parameter *parameters, size_t count,
                         struct buffer *out) MUST_CHECK;

struct s3_request {
    const char *method;
    const char *key;                       // after the prefix; NULL: the bucket itself
    const struct s3_parameter *parameters; // sorted by name
    size_t parameters_count;
    size_t length; // get only so many bytes; 0: all
    bool is_conditional;
    struct bytes body;
    char md5[S3_MD5_TEXT_SIZE]; // empty unless it is a put
};

// Sets the body of a put, which must outlive the request, and its checksum.
void s3_request_set_body(struct s3_request *request, struct bytes body);

// Appends the URL with a NUL to `url`, and lines with a NUL each to `headers`. ERR_MEMORY.
int s3_request_sign(const struct s3_request *request, const struct s3_address *address,
                    const struct credentials *credentials, uint64_t now_ms, struct buffer *url,
                    struct buffer *headers) MUST_CHECK;
