# The backup. Suites that need MinIO (minio.py) are skipped without it.
