// A store in a bucket of S3, or of a server that speaks its protocol.
//
// It uses four requests: PUT of a whole object, GET, ListObjectsV2 and DELETE. A call sends its request again if the
// store wants newer credentials, or names the bucket's region where none is set.
#pragma once

#include <memory>

#include "backup/store/backup_environment.h"
#include "backup/store/object_store.h"
#include "config/backup_options.h"
#include "env/net/http_pool.h"

namespace litefs {

// `options.url` is as parse_backup_url() returns it. Sends no request; missing credentials are an error of the calls.
// kInvalid: the endpoint or the region is wrong. kUnsupported: there is no libcurl.
Result<std::unique_ptr<ObjectStore>> s3_store(const BackupEnvironment& environment, const BackupOptions& options,
                                              const HttpPool::Limits& limits = {});

}  // namespace litefs
