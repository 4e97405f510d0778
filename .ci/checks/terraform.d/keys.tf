terraform {
  required_providers {
    aws = { source = "registry.terraform.io/hashicorp/aws" } # its name in the local mirror
  }
}

variable "updated" {
  default = false
}

data "aws_caller_identity" "current" {}

locals {
  account = "arn:aws:iam::${data.aws_caller_identity.current.account_id}"
}

data "aws_iam_policy_document" "symmetric" {
  statement {
    sid       = "Delegate to the policies of users"
    actions   = ["kms:*"]
    resources = ["*"]
    principals {
      type        = "AWS"
      identifiers = ["${local.account}:root"]
    }
  }
  statement {
    actions   = var.updated ? ["kms:Encrypt", "kms:Decrypt"] : ["kms:Encrypt"]
    resources = ["*"]
    principals {
      type        = "AWS"
      identifiers = ["${local.account}:role/app"]
    }
    condition {
      test     = "StringEquals"
      variable = "kms:EncryptionContext:app"
      values   = ["pay"]
    }
  }
}

resource "aws_kms_key" "symmetric" {
  description             = var.updated ? "second" : "first"
  enable_key_rotation     = true
  rotation_period_in_days = var.updated ? 180 : 90
  policy                  = data.aws_iam_policy_document.symmetric.json
  tags                    = var.updated ? { team = "mail", added = "" } : { team = "pay", removed = "yes" }
}

resource "aws_kms_key" "plain" {}

resource "aws_kms_key" "signing" {
  customer_master_key_spec = "ECC_NIST_P384"
  key_usage                = "SIGN_VERIFY"
  is_enabled               = !var.updated
}

resource "aws_kms_key" "hmac" {
  customer_master_key_spec = "HMAC_256"
  key_usage                = "GENERATE_VERIFY_MAC"
  multi_region             = var.multi_region
}

variable "multi_region" { # as a module declares it
  type    = bool
  default = false
}

variable "material" {
  sensitive = true
}

resource "aws_kms_external_key" "imported" {
  description         = var.updated ? "second" : "first"
  enabled             = true
  key_material_base64 = var.material
  valid_to            = var.updated ? "2100-01-01T00:00:00Z" : null
}

resource "aws_kms_key_policy" "reserved" {
  key_id = aws_kms_external_key.imported.id
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [
      { Effect = "Allow", Principal = { AWS = ["${local.account}:root", "${local.account}:user/app"] }, Action = "kms:*", Resource = "*" },
      {
        Effect    = "Deny", Principal = "*", Action = "kms:Encrypt", Resource = "*"
        Condition = { ArnNotEquals = { "aws:PrincipalArn" = "${local.account}:user/app" } }
      },
    ]
  })
}

resource "aws_kms_alias" "managed" {
  name          = "alias/managed"
  target_key_id = var.updated ? aws_kms_key.plain.key_id : aws_kms_key.symmetric.key_id
}

output "keys" {
  value = {
    symmetric = aws_kms_key.symmetric.key_id
    plain     = aws_kms_key.plain.key_id
    signing   = aws_kms_key.signing.key_id
    hmac      = aws_kms_key.hmac.key_id
    imported  = aws_kms_external_key.imported.id
  }
}
