<?xml version="1.0" encoding="UTF-8"?>
<KMS><Names><Name>a&lt;b</Name><Name></Name></Names><RequestId>475f1620-b9d3-4d35-b5c6-3fbdd941423d</RequestId></KMS>