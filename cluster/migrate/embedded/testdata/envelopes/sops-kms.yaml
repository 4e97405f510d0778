password: ENC[AES256_GCM,data:ai7vhhKLMwDf,iv:v9pBdBNwNqClJSxfN/YLTOJtxX1DpxTGL5BUcupalIs=,tag:crtO1AwpJ2W9dUBRhfbSVQ==,type:str]
sops:
    kms:
        - arn: arn:aws:kms:cn-local-1:000000000001:key/c1be891c-b9cc-4009-958c-1f4092e0435a
          aws_profile: ""
          created_at: "2027-01-01T01:12:13Z"
          enc: AQEACmNuLWxvY2FsLTHBvokcucxACZWMH0CS4ENaLcAS938HSkSvIjSmNi6JHgHTY6LuuWeC6xo5brNMdzWfhzE0dzcavjtfOnQwH/ueUYkGgFLFZPsPHrHu83Y4bl0Y0brIEmr/rK1ybzTUEjnjzNtUxlNZWA==
    lastmodified: "2027-01-01T01:12:13Z"
    mac: ENC[AES256_GCM,data:oWKTdZnIBRhMFNs63SZXoxazjeVLv9OwUJGjTEbQu8SE2UssyLjX9I4MeUqgV6XOy1IhGKVylDbu1sWFHw9exkI22R8LbrvwMpmfRW8AKOL2LUla/vHASDmYfKaJ4fn3uBcW5bhTS7r1QWaTxtRW6yLnMJudWbKuxc2bLrSvXE0=,iv:cVZKCUKY9HMW+LombQGxNwcUPaXGeLVCasf3GrfwAMs=,tag:TXyV9NUlY6E2C2/VsGfEXg==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.1
