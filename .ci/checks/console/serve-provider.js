// Runs the provider with one administrator, until it is killed: node serve-provider.js DIRECTORY
// The directory receives the provider's CA in ca.crt, and then its URL in the file issuer.
'use strict';

const fs = require('node:fs');
const path = require('node:path');
const { Provider } = require('./provider');

const dir = process.argv[2];
const provider = new Provider([{ sub: 'id-of-ada', email: 'ada@example.com', groups: ['kms-admins'] }]);
provider.start(dir).then(() => fs.writeFileSync(path.join(dir, 'issuer'), provider.issuer));
