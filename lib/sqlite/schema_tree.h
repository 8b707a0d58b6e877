// The pages that hold a database's schema: the table b-tree whose root is page 1, and its overflow pages (file format
// document, sections 1.6 and 1.7). Thread rule: plain functions.
#pragma once

#include <functional>

#include "base/bytes.h"
#include "base/result.h"
#include "base/types.h"

namespace litefs {

using ReadSchemaPage = std::function<Status(Pgno pgno, MutableByteView page)>;

// SQLite raises this number with each change of the schema. A connection reads the schema again only if it differs.
uint32_t schema_cookie(ByteView page1);

// Whether two databases have the same bytes in all those pages. `size_pages`: of the smaller one. A tree that is
// damaged counts as different; errors are those of the reads.
Result<bool> is_same_schema(uint32_t page_size, Pgno size_pages, const ReadSchemaPage& one,
                            const ReadSchemaPage& other);

}  // namespace litefs
