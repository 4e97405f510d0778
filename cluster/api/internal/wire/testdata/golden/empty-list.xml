<?xml version="1.0" encoding="UTF-8"?>
<KMS><Keys></Keys><TotalCount>0</TotalCount><PageNumber>1</PageNumber><PageSize>10</PageSize><RequestId>475f1620-b9d3-4d35-b5c6-3fbdd941423d</RequestId></KMS>