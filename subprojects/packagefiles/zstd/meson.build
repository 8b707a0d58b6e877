# Compression and decompression of zstd, without building of dictionaries, old formats and threads: static, and not
# installed.
project('zstd', 'c', version: '1.5.7', license: 'BSD-3-Clause')

zstd_lib = static_library('zstd',
  'lib/common/debug.c', 'lib/common/entropy_common.c', 'lib/common/error_private.c', 'lib/common/fse_decompress.c',
  'lib/common/pool.c', 'lib/common/threading.c', 'lib/common/xxhash.c', 'lib/common/zstd_common.c',
  'lib/compress/fse_compress.c', 'lib/compress/hist.c', 'lib/compress/huf_compress.c', 'lib/compress/zstd_compress.c',
  'lib/compress/zstd_compress_literals.c', 'lib/compress/zstd_compress_sequences.c',
  'lib/compress/zstd_compress_superblock.c', 'lib/compress/zstd_double_fast.c', 'lib/compress/zstd_fast.c',
  'lib/compress/zstd_lazy.c', 'lib/compress/zstd_ldm.c', 'lib/compress/zstd_opt.c', 'lib/compress/zstd_preSplit.c',
  'lib/compress/zstdmt_compress.c',
  'lib/decompress/huf_decompress.c', 'lib/decompress/huf_decompress_amd64.S', 'lib/decompress/zstd_ddict.c',
  'lib/decompress/zstd_decompress.c', 'lib/decompress/zstd_decompress_block.c',
  # Of xxHash it has a copy, which must not meet the other one.
  c_args: ['-w', '-DXXH_NAMESPACE=ZSTD_', '-DZSTD_LEGACY_SUPPORT=0'],
  override_options: ['c_std=none', 'optimization=2', 'unity=off'], pic: true, install: false)
zstd_dep = declare_dependency(link_with: zstd_lib, include_directories: include_directories('lib'))
