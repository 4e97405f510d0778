// An OpenID provider on the loopback interface, and the steps that a person takes on its pages.
'use strict';

const { execFileSync } = require('node:child_process');
const crypto = require('node:crypto');
const { once } = require('node:events');
const fs = require('node:fs');
const https = require('node:https');
const path = require('node:path');
const { PATIENCE_MILLISECONDS } = require('./world');

const CLIENT = {
  client_id: 'meridian-cli',
  application_type: 'native', // so the redirect URI may have any port
  token_endpoint_auth_method: 'none',
  redirect_uris: ['http://127.0.0.1/callback'],
  grant_types: ['authorization_code', 'urn:ietf:params:oauth:grant-type:device_code'],
};

const LIFETIME_SECONDS = 3600;
const EXPIRING_MODELS = ['AccessToken', 'DeviceCode', 'Grant', 'IdToken', 'Interaction', 'Session'];

// createCertificate writes a new CA to ca.crt in a directory, and returns a server's key and certificate from that CA.
function createCertificate(dir) {
  const create = (name, flags) => {
    const args = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 1 -subj /CN=${name}`.split(' ');
    args.push('-keyout', `${name}.key`, '-out', `${name}.crt`, ...flags);
    execFileSync('openssl', args, { cwd: dir, stdio: 'pipe' });
  };
  create('ca', []);
  const extensions = ['-addext', 'subjectAltName=IP:127.0.0.1', '-addext', 'basicConstraints=CA:FALSE'];
  create('provider', ['-CA', 'ca.crt', '-CAkey', 'ca.key', ...extensions]);
  const read = (name) => fs.readFileSync(path.join(dir, name));
  return { key: read('provider.key'), cert: read('provider.crt') };
}

// Provider runs in the test's process, so a command that calls it must not be run synchronously.
class Provider {
  tokens = []; // each ID token and access token that was issued
  requests = []; // the route and the parameters of each request

  // Each account has the claims sub, email and groups.
  constructor(accounts) {
    this.accounts = accounts;
  }

  async start(dir) {
    const oidc = await import('oidc-provider');
    this.server = https.createServer(createCertificate(dir));
    await once(this.server.listen(0, '127.0.0.1'), 'listening');
    this.caFile = path.join(dir, 'ca.crt');
    this.issuer = `https://127.0.0.1:${this.server.address().port}`;
    const provider = new oidc.Provider(this.issuer, this.configuration());
    provider.use(async (ctx, next) => {
      await next();
      this.record(ctx);
    });
    this.server.on('request', provider.callback());
  }

  close() {
    this.server?.close();
    this.server?.closeAllConnections();
  }

  configuration() {
    const { privateKey } = crypto.generateKeyPairSync('rsa', { modulusLength: 2048 });
    return {
      clients: [CLIENT],
      claims: { openid: ['sub', 'groups'], email: ['email', 'email_verified'] },
      conformIdTokenClaims: false, // The ID token has the claims of all granted scopes.
      cookies: { keys: [crypto.randomUUID()] },
      features: { deviceFlow: { enabled: true } },
      findAccount: (_, sub) => {
        const account = this.accounts.find((candidate) => candidate.sub === sub);
        return account && { accountId: sub, claims: () => ({ ...account, email_verified: true }) };
      },
      jwks: { keys: [privateKey.export({ format: 'jwk' })] },
      pkce: { required: () => true },
      ttl: Object.fromEntries(EXPIRING_MODELS.map((model) => [model, LIFETIME_SECONDS])),
    };
  }

  record(ctx) {
    const route = ctx.oidc?.route;
    this.requests.push({ route, params: { ...ctx.query, ...ctx.oidc?.body } });
    if (route === 'token' && ctx.status === 200) {
      this.tokens.push(ctx.body.id_token, ctx.body.access_token);
    }
  }

  lastParams(route) {
    return this.requests.findLast((request) => request.route === route).params;
  }
}

// signIn opens a URL of the provider without cookies, enters the code of a device flow if there is one, logs in and
// consents.
async function signIn(browser, account, url, userCode) {
  const context = await browser.newContext({ ignoreHTTPSErrors: true }); // Only Meridian gets the provider's CA.
  try {
    context.setDefaultTimeout(PATIENCE_MILLISECONDS);
    const isRemote = (target) => target.hostname !== '127.0.0.1'; // The pages ask for a web font.
    await context.route(isRemote, (route) => route.abort());
    const page = await context.newPage();
    const press = (name) => page.getByRole('button', { name }).click();
    await page.goto(url);
    if (userCode) {
      await page.getByPlaceholder('Enter code').fill(userCode);
      await press('Continue');
      await page.getByText('Confirm Device').waitFor();
      await press('Continue');
    }
    await page.getByPlaceholder('Enter any login').fill(account.sub);
    await page.getByPlaceholder('and password').fill('any password');
    await press('Sign-in');
    await page.getByRole('heading', { name: 'Authorize' }).waitFor();
    await press('Continue');
    await page.getByText(userCode ? 'Sign-in Success' : 'You can close this page').waitFor();
  } finally {
    await context.close();
  }
}

module.exports = { Provider, signIn };
