password: ENC[AES256_GCM,data:R9V2SqISEwrX,iv:IsmGFN7JRgObWVwnU+wAwxzXqWosCMHco+Ts1WWin3o=,tag:VsasbC8dshgeeVdHPMzpIA==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IG1lcmlkaWFuCkFRRUFDbU51TFd4dlky
            RnNMVEhCdm9rY3VjeEFDWldNSDBDUzRFTmFMY0FTOTM4SFNrU3ZJalNtTmk2Skht
            aFgKVGdNWjNsTzlBUnRxaFYzNWppS0p0NVZWQVQyYjBqaS8xSzBMNGZzbmxVRUxu
            T3hHQmkwRk5jem56QWdpT0tMeQpRRHUwYmJ5ZAotLS0gZjgyMUM5RW1taFBHdmxx
            ZTQ2MkdUejluSXMzUlFaUjN5enlCbzNJZFdLTQpKZP9BoGTWzDjGmf7OYRpSFbQK
            0z+3zjPAKCplqod0vRwQISjKkkJ1r68F6Y8K36MKp5GaKHFp+/6eqd2o3gco
            -----END AGE ENCRYPTED FILE-----
          recipient: age1meridian10v3xketeygazyctvd9shxtm0dejjylgq8wz7y
    lastmodified: "2027-01-01T01:12:14Z"
    mac: ENC[AES256_GCM,data:gF2XjIgu8QYhGE/Cff1QB/y9XKKdSIKVVUnPH+zvJ4QCVe3pTc00WOnC+2G1yHc1wqdjYd+hRHZkybqG53D3ekJV5gVSRSfUhq/l1EuZLktkU4D8ny/rjwvgy6/N84+DCKTOuVYXVdCjXYT78Yt9FIwys1dLavlD633QltQfeT0=,iv:++S8zXLLpuX9vOy7t1GliiPww/1u6WF/PJD/tCneH7Q=,tag:TosGsPtgb70q2krTnuqCKw==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.1
