terraform {
  required_providers {
    aws = { source = "registry.terraform.io/hashicorp/aws" } # This is its name in the local mirror.
  }
}

# Each revision changes a description and a policy, moves an alias, and creates a key.
variable "revision" {
  type = number
}

data "aws_caller_identity" "current" {}

locals {
  account = "arn:aws:iam::${data.aws_caller_identity.current.account_id}"
}

resource "aws_kms_key" "with_policy" {
  description = "revision ${var.revision}"
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [
      { Effect = "Allow", Principal = { AWS = "${local.account}:root" }, Action = "kms:*", Resource = "*" },
      {
        Sid       = "Revision${var.revision}"
        Effect    = "Allow"
        Principal = { AWS = "${local.account}:user/python-app" }
        Action    = "kms:Encrypt"
        Resource  = "*"
      },
    ]
  })
}

resource "aws_kms_key" "plain" {
  count = var.revision
}

resource "aws_kms_alias" "newest" {
  name          = "alias/newest"
  target_key_id = aws_kms_key.plain[var.revision - 1].key_id
}

data "aws_kms_key" "by_alias" {
  for_each = toset(["alias/payments", "alias/default"])
  key_id   = each.key
}

data "aws_kms_alias" "payments" {
  name = "alias/payments"
}

# A plan reports a change if any of these outputs differs.
output "arns" {
  value = concat(
    [aws_kms_key.with_policy.arn, aws_kms_alias.newest.arn, aws_kms_alias.newest.target_key_arn],
    [data.aws_kms_alias.payments.arn, data.aws_kms_alias.payments.target_key_arn],
    aws_kms_key.plain[*].arn,
    values(data.aws_kms_key.by_alias)[*].arn,
  )
}

output "accounts" {
  value = concat([data.aws_caller_identity.current.account_id], values(data.aws_kms_key.by_alias)[*].aws_account_id)
}

output "caller" {
  value = data.aws_caller_identity.current.arn
}

output "default_policies" {
  value = aws_kms_key.plain[*].policy
}
