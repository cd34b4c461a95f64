// A real OpenID provider, and a cluster that trusts it: discovery, changing keys, an outage, the command line, and the
// console's single sign-on in a browser. All clients use a follower.
'use strict';

const { execFile, execFileSync, spawn } = require('node:child_process');
const { createHmac, createPublicKey, generateKeyPairSync } = require('node:crypto');
const { mkdtempSync, rmSync, writeFileSync } = require('node:fs');
const { createServer } = require('node:http');
const { tmpdir } = require('node:os');
const { setTimeout: sleep } = require('node:timers/promises');
const { promisify } = require('node:util');

const amqp = require('amqplib');
const { chromium } = require('playwright-core');

const { args, assert, once, run, within } = require('./scenario');
const { patientPage } = require('./timeouts');

const AUDIENCE = 'urn:troika';
const CLIENT_SECRET = 'planted-client-s3cret';
/** No loopback name, so that the page is in an insecure context, as on a company's network without TLS. */
const CONSOLE_HOST = 'troika.test';
const ROLES = { ann: ['Broker admins'], bob: [], app: ['orders'], tool: ['Broker admins'] };
/** Addresses of this process alone, so that the nodes can have their usual ports. */
const address = (last) => `127.${64 + ((process.pid >> 8) & 127)}.${process.pid & 255}.${last}`;
const NODES = [1, 2, 3].map(address);

const dir = mkdtempSync(`${tmpdir()}/troika-tokens-`);
const servers = [];
/** What the nodes have logged, and what must not be in it. */
let log = '';
const secrets = [CLIENT_SECRET];
let issuer, answer, follower, home, browser, page;
let isDown = false;
let consoleTokenSeconds = 3600;
let renewedSeconds = 3600;
const counts = { keys: 0, renewals: 0 };
const errors = [];

process.on('exit', () => {
  servers.forEach((server) => server.kill('SIGKILL'));
  rmSync(dir, { recursive: true, force: true, maxRetries: 5 });
});

function until(what, holds) {
  const wait = async () => {
    while (!(await holds())) await sleep(100);
  };
  return within(what, wait());
}

function newKey(kid) {
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  return { ...privateKey.export({ format: 'jwk' }), kid, use: 'sig' };
}
const [oldKey, nextKey] = [newKey('old'), newKey('next')];

/** Replaces the provider. It signs with the first key. */
async function provide(...keys) {
  const { default: Provider } = await import(require.resolve('oidc-provider'));
  const machine = { grant_types: ['client_credentials'], redirect_uris: [], response_types: [] };
  const homes = NODES.map((_, at) => `http://n${at}.${CONSOLE_HOST}:15672/broker/`);
  const provider = new Provider(issuer, {
    jwks: { keys },
    cookies: { keys: ['for this scenario'] },
    clients: [
      { client_id: 'app', client_secret: 'secret', ...machine },
      { client_id: 'tool', client_secret: 'secret', ...machine },
      {
        client_id: 'console',
        client_secret: CLIENT_SECRET,
        token_endpoint_auth_method: 'client_secret_post',
        grant_types: ['authorization_code', 'refresh_token'],
        redirect_uris: homes.map((one) => `${one}js/oidc-oauth/login-callback.html`),
        post_logout_redirect_uris: homes,
      },
    ],
    pkce: { required: () => true },
    issueRefreshToken: () => true,
    rotateRefreshToken: true,
    extraTokenClaims: (_, token) => ({ realm_access: { roles: ROLES[token.accountId ?? token.clientId] } }),
    ttl: {
      AccessToken: ({ oidc }) => (oidc.params.grant_type === 'refresh_token' ? renewedSeconds : consoleTokenSeconds),
      ClientCredentials: 3600,
    },
    features: {
      clientCredentials: { enabled: true },
      resourceIndicators: {
        defaultResource: () => AUDIENCE,
        useGrantedResource: () => true,
        getResourceServerInfo: () => ({ scope: '', accessTokenFormat: 'jwt' }),
      },
    },
  });
  provider.on('grant.success', ({ body, oidc }) => {
    if (oidc.params.grant_type === 'refresh_token') counts.renewals += 1;
    secrets.push(...[body.access_token, body.refresh_token].filter(Boolean).map((one) => one.slice(-40)));
  });
  answer = provider.callback();
}

async function token(client = 'app', resource = AUDIENCE) {
  const headers = { authorization: `Basic ${btoa(`${client}:secret`)}` };
  const body = new URLSearchParams({ grant_type: 'client_credentials', resource });
  const reply = await (await fetch(`${issuer}/token`, { method: 'POST', headers, body })).json();
  assert.ok(reply.access_token, JSON.stringify(reply));
  return reply.access_token;
}

const connect = (password) => amqp.connect({ hostname: follower, username: 'any', password });

async function isAdmitted(password) {
  try {
    await (await connect(password)).close();
    return true;
  } catch (error) {
    assert.match(error.message, /ACCESS.REFUSED/);
    return false;
  }
}

/** The token with another header, and the signature that `sign` makes. */
function forged(real, header, sign = () => real.split('.')[2]) {
  const signed = `${Buffer.from(JSON.stringify(header)).toString('base64url')}.${real.split('.')[1]}`;
  return `${signed}.${sign(signed)}`;
}

async function start() {
  const server = createServer((request, response) => {
    if (isDown) return request.destroy();
    if (request.url === '/jwks') counts.keys += 1;
    // Its own pages would load a font from the internet.
    response.setHeader('content-security-policy', "default-src 'self' 'unsafe-inline'");
    return answer(request, response);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  issuer = `http://127.0.0.1:${server.address().port}`;
  await provide(oldKey);
  writeFileSync(`${dir}/secret`, 'the secret of this cluster, long enough', { mode: 0o600 });
  for (const node of NODES) {
    const settings = `
      data_dir = "${dir}/${node}"
      listeners.bind = "${node}"
      http.path_prefix = "/broker"
      [cluster]
      nodes = ${JSON.stringify(NODES)}
      advertise = "${node}"
      listen = "${node}"
      secret_file = "${dir}/secret"
      election_timeout_ms = 10000
      [logins.oauth]
      issuer = "${issuer}"
      verify_discovered_issuer = false
      verify_discovered_https = false
      audience = "${AUDIENCE}"
      roles."Broker admins" = "tag:administrator configure:*/* write:*/* read:*/*"
      roles.orders = "configure:%2F/{sub}.* read:%2F/{sub}.*"
      console = { client_id = "console", client_secret = "${CLIENT_SECRET}" }`;
    writeFileSync(`${dir}/${node}.toml`, settings);
    const words = ['--pdeathsig', 'KILL', '--', args.troika, 'serve', '--config', `${dir}/${node}.toml`];
    const started = spawn('setpriv', words, { stdio: ['ignore', 'pipe', 'pipe'] });
    for (const output of [started.stdout, started.stderr]) output.on('data', (text) => (log += text));
    started.on('exit', () => assert.fail(`a node has ended: ${log}`));
    servers.push(started);
  }
  await until('a leader', async () => {
    const words = ['cluster', 'status', '--json', '--data-dir', `${dir}/${NODES[0]}`];
    const { stdout } = await promisify(execFile)(args.troika, words).catch(() => ({ stdout: '{}' }));
    const { leader } = JSON.parse(stdout);
    follower = leader && NODES.find((node) => !leader.startsWith(`${node}:`));
    return follower;
  });
  home = `http://n${NODES.indexOf(follower)}.${CONSOLE_HOST}:15672/broker/`;
  const valid = await token();
  await until('a login', () => isAdmitted(valid).catch(() => false));
}

async function a_role_gives_rights() {
  const connection = await connect(await token());
  const channel = await connection.createChannel();
  await channel.assertQueue('app.orders');
  channel.on('error', () => {});
  await assert.rejects(channel.assertQueue('other.orders'), /ACCESS.REFUSED.*for user 'app'/);
  await connection.updateSecret(Buffer.from(await token()), 'renewal');
  await connection.close();
}

async function forgeries_are_refused() {
  const real = await token();
  const pem = createPublicKey({ key: oldKey, format: 'jwk' }).export({ type: 'spki', format: 'pem' });
  const withPublicKey = (signed) => createHmac('sha256', pem).update(signed).digest('base64url');
  const before = counts.keys;
  const begun = Date.now();
  for (const wrong of [
    forged(real, { alg: 'none', kid: 'old' }, () => ''),
    forged(real, { alg: 'HS256', kid: 'old' }, withPublicKey),
    forged(real, { alg: 'RS256', kid: 'old' }),
    await token('app', 'urn:other'),
    ...[1, 2, 3].map((kid) => forged(real, { alg: 'RS256', kid: `unknown-${kid}` })),
  ]) {
    assert.equal(await isAdmitted(wrong), false, wrong);
  }
  assert.ok(counts.keys - before <= 1 + (Date.now() - begun) / 5000, `${counts.keys - before} requests for keys`);
}

async function keys_change_and_outlast_an_outage() {
  const ofOldKey = await token();
  await provide(nextKey);
  const ofNextKey = await token();
  await until('the new key', () => isAdmitted(ofNextKey));
  assert.equal(await isAdmitted(ofOldKey), false);
  isDown = true;
  await until('the outage', async () => !(await isAdmitted(ofOldKey)) && log.includes('cannot fetch the keys'));
  assert.ok(await isAdmitted(ofNextKey));
  isDown = false;
}

async function a_profile_has_a_token() {
  const [tool, url] = [await token('tool'), `url = "http://${follower}:15672/broker"`];
  writeFileSync(`${dir}/token`, `\ufeff${tool}\r\n`);
  const profiles = {
    file: `token_file = "${dir}/token"`,
    variable: 'token_variable = "TOOL_TOKEN"',
    command: 'token_command = ["printenv", "TOOL_TOKEN"]',
    refused: 'token_command = ["echo", "no.valid.token"]',
    twice: 'user = "ann"\ntoken_variable = "TOOL_TOKEN"',
  };
  const sections = Object.entries(profiles).map(([name, line]) => `[${name}]\n${url}\n${line}\n`);
  writeFileSync(`${dir}/profiles.toml`, sections.join(''));
  const env = { ...process.env, TROIKA_PROFILES: `${dir}/profiles.toml`, TOOL_TOKEN: tool };
  const list = (name) => promisify(execFile)(args.troika, ['--profile', name, 'queue', 'list'], { env });
  for (const name of ['file', 'variable', 'command']) assert.match((await list(name)).stdout, /app\.orders/);
  await assert.rejects(list('refused'), /token is refused/);
  await assert.rejects(list('twice'), /either a user/);
}

const button = (name) => page.getByRole('button', { name, exact: true });

async function signOn(user) {
  await button('Single sign-on').click();
  await page.locator('[name=login]').fill(user);
  await page.locator('[name=password]').fill('any');
  await button('Sign-in').click();
  await button('Continue').click();
}

async function a_user_without_a_role_is_told_so() {
  const executablePath = execFileSync('which', ['chromium']).toString().trim();
  const hosts = NODES.map((node, at) => `MAP n${at}.${CONSOLE_HOST} ${node}`).join(',');
  const flags = ['--disable-background-networking', '--disable-component-update', '--no-proxy-server'];
  browser = await chromium.launch({ executablePath, args: [...flags, `--host-resolver-rules=${hosts}`], timeout: 0 });
  page = await patientPage(browser, { locale: 'en-GB' });
  page.on('pageerror', (error) => errors.push(String(error)));
  page.on('console', (line) => {
    // The browser reports each refused request itself.
    const isOurs = page.url().startsWith(home) && !line.text().includes('Failed to load resource');
    if (line.type() === 'error' && isOurs && !line.text().includes('fonts.')) errors.push(line.text());
  });
  await page.goto(home);
  assert.equal(await page.evaluate(() => crypto.subtle), undefined);
  await signOn('bob');
  await page.getByRole('alert').getByText('Not management user').waitFor();
  await page.context().clearCookies();
}

async function state_and_nonce_are_checked() {
  await page.goto(`${home}js/oidc-oauth/login-callback.html?code=planted&state=planted`);
  await page.getByRole('alert').getByText('not started in this window').waitFor();
  const withOtherNonce = (route) => route.continue({ postData: { ...route.request().postDataJSON(), nonce: 'other' } });
  await page.route('**/sign-on/finish', withOtherNonce, { times: 1 });
  await signOn('ann');
  await page.getByRole('alert').getByText('another nonce').waitFor();
  await page.context().clearCookies();
}

async function sign_on_and_stay() {
  consoleTokenSeconds = 10;
  await page.goto(`${home}#/queues`);
  await signOn('ann');
  await page.getByRole('link', { name: 'app.orders' }).waitFor();
  assert.equal(page.url(), `${home}#/queues`);
  consoleTokenSeconds = 3600;
  const expired = Date.now() + 10_000;
  // All nodes are asked at once, and the provider ends a session whose refresh token is used twice.
  const cookies = await page.context().cookies(`${home}api/`);
  const headers = { cookie: cookies.map(({ name, value }) => `${name}=${value}`).join('; ') };
  await until('a renewal, and the end of the first token', async () => {
    const isOver = counts.renewals > 0 && Date.now() > expired;
    const replies = NODES.map((node) => fetch(`http://${node}:15672/broker/api/whoami`, { headers }));
    for (const reply of await Promise.all(replies)) assert.match(await reply.text(), /"ann"/);
    return isOver;
  });
  await page.reload();
  await page.getByRole('link', { name: 'app.orders' }).waitFor();
  assert.equal(counts.renewals, 1);
  const stored = await page.evaluate(() => JSON.stringify([localStorage, sessionStorage, document.cookie]));
  assert.ok(!secrets.some((secret) => stored.includes(secret)), stored);
}

async function log_out_at_the_provider_too() {
  await button('Log out').click();
  await button('Yes, sign me out').click();
  await button('Single sign-on').click();
  await page.locator('[name=login]').waitFor();
}

async function a_session_ends_if_the_provider_refuses_its_renewal() {
  consoleTokenSeconds = 6;
  renewedSeconds = 6;
  await page.goto(home);
  await signOn('ann');
  await page.getByRole('heading', { name: 'Overview' }).waitFor();
  // As if an administrator had ended the user's session there.
  const real = answer;
  answer = (request, response) =>
    request.url === '/token' ? response.writeHead(400).end('{"error":"invalid_grant"}') : real(request, response);
  await button('Single sign-on').waitFor();
  await browser.close();
  assert.deepEqual(errors, []);
}

function no_token_is_logged() {
  assert.deepEqual(
    secrets.filter((secret) => log.includes(secret)),
    [],
  );
}

run(
  start,
  a_role_gives_rights,
  forgeries_are_refused,
  keys_change_and_outlast_an_outage,
  a_profile_has_a_token,
  a_user_without_a_role_is_told_so,
  state_and_nonce_are_checked,
  sign_on_and_stay,
  log_out_at_the_provider_too,
  a_session_ends_if_the_provider_refuses_its_renewal,
  no_token_is_logged,
);
