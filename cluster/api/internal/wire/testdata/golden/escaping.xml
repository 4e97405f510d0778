<?xml version="1.0" encoding="UTF-8"?>
<KMS><Description>"quotes" \ &amp; &lt;tags&gt; 'x' ]]&gt; 测试 🔑 tab	line
return&#xD;  </Description><Bad>� � �</Bad><RequestId>475f1620-b9d3-4d35-b5c6-3fbdd941423d</RequestId></KMS>