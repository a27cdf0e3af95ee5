resource "aws_s3_bucket" "b" {
  bucket              = "managed"
  force_destroy       = true
  object_lock_enabled = true
  tags                = { team = "backups" }
}

resource "aws_s3_bucket_versioning" "b" {
  bucket = aws_s3_bucket.b.id
  versioning_configuration { status = "Enabled" }
}

resource "aws_s3_bucket_object_lock_configuration" "b" {
  bucket = aws_s3_bucket_versioning.b.id
  rule {
    default_retention {
      mode = "GOVERNANCE"
      days = 3
    }
  }
}

resource "aws_s3_bucket_server_side_encryption_configuration" "b" {
  bucket = aws_s3_bucket_object_lock_configuration.b.id
  rule {
    bucket_key_enabled = true
    apply_server_side_encryption_by_default { sse_algorithm = "aws:kms" }
  }
}

resource "aws_s3_bucket_lifecycle_configuration" "b" {
  bucket = aws_s3_bucket_versioning.b.id
  rule {
    id     = "all"
    status = "Enabled"
    filter {}
    noncurrent_version_expiration { noncurrent_days = 7 }
    abort_incomplete_multipart_upload { days_after_initiation = 2 }
  }
  rule {
    id     = "logs"
    status = "Enabled"
    filter {
      and {
        prefix = "logs/"
        tags   = { kind = "debug" }
      }
    }
    transition {
      days          = 30
      storage_class = "STANDARD_IA"
    }
    expiration { days = 90 }
  }
}

resource "aws_s3_object" "o" {
  bucket        = aws_s3_bucket_server_side_encryption_configuration.b.id
  key           = "note"
  content       = "locked and encrypted"
  storage_class = "STANDARD_IA"
  force_destroy = true
  lifecycle { ignore_changes = [object_lock_mode, object_lock_retain_until_date] }
}
