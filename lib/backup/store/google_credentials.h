// The access token for Google Cloud Storage, from the first of these that is there, as Google's libraries take it:
//
//   1. the file that GOOGLE_APPLICATION_CREDENTIALS names: a service account's key, or a user's login
//   2. the file of `gcloud auth application-default login`
//   3. the metadata server of Cloud Run, Compute Engine and GKE, at GCE_METADATA_HOST if that is set
//
// No message repeats a secret. Thread rule: any thread that may block.
#pragma once

#include "backup/store/access_token.h"

namespace litefs {

// kReadOnly: a file is wrong, or the source refuses. Otherwise kUnavailable and the errors of HttpPool.
Result<AccessToken> find_google_token(const BackupEnvironment& environment, HttpPool& http, const S3Options& options);

}  // namespace litefs
