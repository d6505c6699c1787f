# A table as it is written for AWS. Only the block `provider` differs: docs/using/DYNAMODB.md#terraform.

variable "endpoint" {
  type    = string
  default = "http://127.0.0.1:65500"
}

provider "aws" {
  region                      = "us-east-1"
  skip_credentials_validation = true
  skip_metadata_api_check     = true
  skip_requesting_account_id  = true

  endpoints {
    dynamodb = var.endpoint
    # The provider asks KMS for its default key, and ignores the node's refusal.
    kms = var.endpoint
  }
}

resource "aws_dynamodb_table" "orders" {
  name             = "Orders"
  billing_mode     = "PAY_PER_REQUEST"
  hash_key         = "id"
  stream_enabled   = true
  stream_view_type = "NEW_AND_OLD_IMAGES"
  tags             = { team = "shop" }

  attribute {
    name = "id"
    type = "S"
  }

  attribute {
    name = "customer"
    type = "S"
  }

  global_secondary_index {
    name            = "by-customer"
    projection_type = "ALL"

    key_schema {
      attribute_name = "customer"
      key_type       = "HASH"
    }
  }

  ttl {
    enabled        = true
    attribute_name = "expires"
  }

  server_side_encryption {
    enabled = true
  }

  point_in_time_recovery {
    enabled                 = true
    recovery_period_in_days = 14
  }
}

output "stream_arn" {
  value = aws_dynamodb_table.orders.stream_arn
}
