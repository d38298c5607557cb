// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs a real Alertmanager and a real SMTP server (aiosmtpd) on loopback. @module */

import { ok } from "node:assert/strict";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { createAuthority, issue } from "../../lib/rpc/stream/testing_certificates.ts";
import { endChild } from "../support/child_process.ts";
import { hasProgram } from "../support/lab_server.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { freeTcpPort } from "../support/ports.ts";
import { within } from "../support/server_process.ts";

const ALERTMANAGER = "prometheus-alertmanager";
/** Debian's Python modules are installed only for this interpreter. */
const PYTHON = "/usr/bin/python3";

/** Whether Alertmanager is installed. */
export const HAS_ALERTMANAGER = hasProgram(ALERTMANAGER, "--version");
/** Whether aiosmtpd is installed. */
export const HAS_SMTP_SERVER = hasProgram(PYTHON, "-c", "import aiosmtpd");
/** The password of the SMTP user "batuta". */
export const SMTP_PASSWORD = "smtp-pass phrase";

/** An alert as Alertmanager's API returns it. */
export interface ActiveAlert {
  readonly labels: Record<string, string>;
  readonly annotations: Record<string, string>;
}

/** An email as Python's parser reads it. */
export interface Email {
  readonly to: string[];
  readonly headers: Record<string, string>;
  readonly text: string;
}

// Prints its three ports, and then each email, as lines of JSON.
const SMTP_SERVER = `
import asyncio, email, email.policy, json, ssl, sys
from aiosmtpd.smtp import SMTP, AuthResult

class Handler:
    async def handle_RCPT(self, server, session, envelope, address, options):
        if address.startswith("nobody@"):
            return "550 No such user"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        mail = email.message_from_bytes(envelope.content, policy=email.policy.default)
        line = {"to": envelope.rcpt_tos, "headers": dict(mail), "text": mail.get_content()}
        print(json.dumps(line), flush=True)
        return "250 OK"

def login(server, session, envelope, mechanism, data):
    return AuthResult(success=data == (b"batuta", sys.argv[2].encode()), handled=False)

async def main():
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(sys.argv[1])
    async def listen(context, **options):
        session = lambda: SMTP(Handler(), hostname="localhost", authenticator=login, **options)
        server = await asyncio.get_running_loop().create_server(session, "127.0.0.1", 0, ssl=context)
        return server.sockets[0].getsockname()[1]
    print(json.dumps({
        "plain": await listen(None),
        "starttls": await listen(None, tls_context=tls, require_starttls=True, auth_required=True),
        "tls": await listen(tls, auth_require_tls=False, auth_required=True),
    }), flush=True)
    await asyncio.Future()

asyncio.run(main())
`;

async function temporaryDirectory(stack: AsyncDisposableStack): Promise<string> {
  return stack.adopt(await Deno.makeTempDir(), (path) => Deno.remove(path, { recursive: true }));
}

/** Starts an SMTP server with a port each for plain text, STARTTLS and TLS. */
export async function startSmtpServer() {
  await using stack = new AsyncDisposableStack();
  const pem = `${await temporaryDirectory(stack)}/server.pem`;
  const authority = await createAuthority();
  const { cert, key } = await issue(authority, "CN=mail");
  await Deno.writeTextFile(pem, `${cert}\n${key.replaceAll("ED25519 ", "")}`);
  const args = ["-c", SMTP_SERVER, pem, SMTP_PASSWORD];
  const child = new Deno.Command(PYTHON, { args, stdout: "piped", stderr: "null" }).spawn();
  const lines = createInterface(Readable.from(child.stdout))[Symbol.asyncIterator]();
  stack.defer(async () => {
    await endChild(child, "SIGKILL");
    await Array.fromAsync(lines);
  });
  const next = async <T>(): Promise<T> => JSON.parse((await lines.next()).value ?? "");
  const ports = await next<Record<"plain" | "starttls" | "tls", number>>();
  const running = stack.move();
  return {
    ports,
    ca: authority.cert,
    nextEmail: next<Email>,
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  };
}

/** Starts an Alertmanager without peers, whose only receiver sends nothing. */
export async function startAlertmanager() {
  await using stack = new AsyncDisposableStack();
  const directory = await temporaryDirectory(stack);
  await Deno.writeTextFile(
    `${directory}/config.yaml`,
    "{route: {receiver: a}, receivers: [{name: a}]}",
  );
  const address = `127.0.0.1:${freeTcpPort()}`;
  const args = [
    `--config.file=${directory}/config.yaml`,
    `--storage.path=${directory}`,
    `--web.listen-address=${address}`,
    "--cluster.listen-address=",
    "--log.level=error",
  ];
  const child = new Deno.Command(ALERTMANAGER, { args, stdout: "null", stderr: "inherit" }).spawn();
  let hasExited = false;
  void child.status.then(() => hasExited = true);
  stack.defer(async () => void await endChild(child, "SIGKILL"));
  const url = `http://${address}`;
  const alerts = async (): Promise<ActiveAlert[]> =>
    await (await fetch(`${url}/api/v2/alerts`)).json();
  await within(DEADLINE_MS, "Alertmanager answers", () => {
    ok(!hasExited, "Alertmanager has exited");
    return alerts().then(() => true, () => false);
  });
  const running = stack.move();
  return { url, alerts, [Symbol.asyncDispose]: () => running.disposeAsync() };
}
