resource "aws_s3_bucket" "photos" {
  bucket        = "photos"
  force_destroy = true
}

resource "aws_s3_bucket_versioning" "photos" {
  bucket = aws_s3_bucket.photos.id
  versioning_configuration { status = "Enabled" }
}

resource "aws_s3_bucket_replication_configuration" "photos" {
  bucket = aws_s3_bucket_versioning.photos.bucket
  role   = "arn:aws:iam::000000000000:role/replication"
  rule {
    status = "Enabled"
    filter {}
    delete_marker_replication { status = "Enabled" }
    existing_object_replication { status = "Enabled" }
    destination { bucket = "arn:aws:s3:::west/photos" }
  }
  rule {
    id       = "tagged"
    priority = 2
    status   = "Enabled"
    filter {
      and {
        prefix = "raw/"
        tags   = { keep = "yes" }
      }
    }
    delete_marker_replication { status = "Disabled" }
    source_selection_criteria {
      sse_kms_encrypted_objects { status = "Enabled" }
    }
    destination {
      bucket        = "arn:aws:s3:::west/photos"
      storage_class = "STANDARD_IA"
    }
  }
}

resource "aws_s3_bucket_notification" "photos" {
  bucket = aws_s3_bucket.photos.id
  queue {
    queue_arn     = "arn:aws:sqs:::indexer"
    events        = ["s3:ObjectCreated:*", "s3:ObjectRemoved:Delete"]
    filter_prefix = "in/"
    filter_suffix = ".jpg"
  }
}
