// Checks that a database's pages form b-trees, without parsing any SQL (file format document, sections 1.5 to 2.6).
// It finds pages of two databases that are mixed, and pages that are zeroed or gone. Rowids must be in order,
// and an index must have as many entries as its table. Other keys and values are not compared.
//
// Thread rule: a plain function.
#pragma once

#include "sqlite/schema_tree.h"

namespace litefs {

enum class TreeState {
  kDamaged,
  kNoRows,  // beside the schema
  kHasRows,
};

// Reads each page that is in use once. Errors are those of the reads.
Result<TreeState> check_trees(uint32_t page_size, Pgno size_pages, const ReadSchemaPage& read);
// Answers the page at which that check fails for lack of a b-tree's header. 0: it passes, or fails otherwise.
Result<Pgno> find_destroyed_page(uint32_t page_size, Pgno size_pages, const ReadSchemaPage& read);
// Whether a page other than the first begins as the pages of b-trees do.
bool has_tree_header(ByteView page);

}  // namespace litefs
