// Package s3 tests the S3 sink on MinIO, which MINIO_BIN names. At full size, pyarrow reads the Parquet files; it is
// installed with pip unless python3 has it.
package s3
