// Hosts and workstations, which are shells that share no directory and no environment variable but PATH.
'use strict';

const assert = require('node:assert/strict');
const { spawn } = require('node:child_process');
const crypto = require('node:crypto');
const { once } = require('node:events');
const fs = require('node:fs');
const net = require('node:net');
const path = require('node:path');
const { eventually } = require('./world');

// A node takes three consecutive ports. This range is below those of the Go tests and of outgoing connections.
const FIRST_PORT = 11_000;
const PORTS_PER_NODE = 3;
const PORT_BLOCKS = 1000;

async function isFree(port) {
  const server = net.createServer();
  try {
    await once(server.listen(port, '127.0.0.1'), 'listening');
  } catch {
    return false;
  }
  await once(server.close(), 'close');
  return true;
}

const givenPorts = new Set(); // A new node must not respond in place of a killed one.

async function freePorts() {
  for (;;) {
    const port = FIRST_PORT + PORTS_PER_NODE * crypto.randomInt(PORT_BLOCKS);
    if (!givenPorts.has(port) && (await isFree(port)) && (await isFree(port + 1)) && (await isFree(port + 2))) {
      givenPorts.add(port);
      return port;
    }
  }
}

// Command is a running or finished bash script, with its output so far.
class Command {
  stdout = '';
  stderr = '';
  hasEnded = false;

  constructor(script, options) {
    this.script = script;
    // Without --norc, bash takes Node's sockets for an SSH connection, and reads the system's bashrc.
    this.child = spawn('bash', ['--norc', '-euo', 'pipefail', '-c', script], { ...options, detached: true });
    this.child.stdin.end();
    this.child.stdout.setEncoding('utf8').on('data', (text) => (this.stdout += text));
    this.child.stderr.setEncoding('utf8').on('data', (text) => (this.stderr += text));
    this.child.on('close', () => (this.hasEnded = true));
  }

  toString() {
    return `${this.script}\nexit code: ${this.child.exitCode}\nstdout: ${this.stdout}\nstderr: ${this.stderr}`;
  }

  // until returns the first truthy result of a function. It fails if the command ends without one.
  async until(description, find) {
    await eventually(`${description}: ${this.script}`, () => find() || this.hasEnded);
    return find() || assert.fail(`the command ended before ${description}: ${this}`);
  }

  async exitCode() {
    await this.until('it ends', () => this.hasEnded);
    return this.child.exitCode;
  }

  // exits waits for the command, which must end with this exit code.
  async exits(code) {
    assert.equal(await this.exitCode(), code, `want exit code ${code}: ${this}`);
    return this;
  }

  // kill ends the script's process group.
  async kill() {
    if (this.child.exitCode === null && this.child.signalCode === null) {
      process.kill(-this.child.pid, 'SIGKILL');
    }
    await this.exitCode();
  }
}

// Machine runs commands in a home directory of its own.
class Machine {
  commands = [];

  constructor(home) {
    this.home = home;
    this.env = { PATH: process.env.PATH, HOME: home, XDG_RUNTIME_DIR: this.path('run') };
    fs.mkdirSync(this.env.XDG_RUNTIME_DIR, { recursive: true, mode: 0o700 });
  }

  path(name) {
    return path.join(this.home, name);
  }

  read(name) {
    return fs.existsSync(this.path(name)) ? fs.readFileSync(this.path(name), 'utf8') : '';
  }

  copyTo(other, name) {
    fs.copyFileSync(this.path(name), other.path(path.basename(name)));
  }

  start(script) {
    const command = new Command(script, { cwd: this.home, env: this.env });
    this.commands.push(command);
    return command;
  }

  // run returns the output of a script, which must succeed.
  async run(script) {
    return (await this.start(script).exits(0)).stdout;
  }

  // fail returns the error message of a script, which must fail.
  async fail(script) {
    const command = this.start(script);
    assert.notEqual(await command.exitCode(), 0, `want a failure: ${command}`);
    return command.stderr;
  }

  async close() {
    await Promise.all(this.commands.map((command) => command.kill()));
  }
}

// Host is the machine of a one-node region. Its commands run as the region's root.
class Host extends Machine {
  constructor(home) {
    super(home);
    this.env.MERIDIAN_DIR = this.path('meridian');
  }

  // startNode runs meridian init or meridian backup restore, and waits until the node is ready.
  async startNode(line) {
    this.node = this.start(`exec ${line} --address 127.0.0.1 --port ${await freePorts()}`);
    await this.node.until('the node is ready', () => this.node.stdout.includes('meridian join mer1.'));
  }
}

// Workstation is a person's machine. Its xdg-open writes the URL to the file opened-url.
class Workstation extends Machine {
  constructor(home) {
    super(home);
    fs.mkdirSync(this.path('bin'));
    const script = '#!/bin/sh\ncd && printf %s "$1" >new-url && mv new-url opened-url\n';
    fs.writeFileSync(this.path('bin/xdg-open'), script, { mode: 0o755 });
    this.env.PATH = `${this.path('bin')}:${this.env.PATH}`;
    this.env.DISPLAY = ':0';
  }

  // takeOpenedURL waits until a command has opened a URL, and returns that.
  async takeOpenedURL(command) {
    const url = await command.until('it opens a browser', () => this.read('opened-url'));
    fs.rmSync(this.path('opened-url'));
    return url;
  }
}

module.exports = { Host, Workstation };
