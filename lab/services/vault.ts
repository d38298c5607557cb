// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A minimal in-memory Vault on loopback with the features that the Keeper uses: one token, the key-
 * value mount `secret` and the role `soul-seed` of `pki`. The same tests run against it and against
 * a real Vault.
 *
 * @module
 */

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { parseDuration } from "../../lib/lang/duration.ts";
import { type Authority, createAuthority } from "./authority.ts";
import type { Daemon } from "./daemon.ts";

/** Its data survives a kill, as if it were on disk. */
export interface LabVault extends Daemon {
  readonly url: string;
  readonly token: string;
  readonly authority: Authority;
  /** Fields by `secret/path`. */
  readonly secrets: Map<string, unknown>;
}

type Answer = readonly [status: number, body?: object];

const DENIED: Answer = [403, { errors: ["permission denied"] }];

async function answer(
  { authority, secrets }: Pick<LabVault, "authority" | "secrets">,
  call: string,
  body: Record<string, unknown>,
): Promise<Answer> {
  if (call === "GET auth/token/lookup-self") return [200, { data: { ttl: 0 } }];
  if (call === "POST sys/capabilities-self") return [200, { data: { capabilities: ["root"] } }];
  if (call === "GET pki/cert/ca") return [200, { data: { certificate: authority.certificate } }];
  const mount = /^GET sys\/internal\/ui\/mounts\/([^/]+)/.exec(call)?.[1];
  if (mount === "secret") {
    return [200, { data: { type: "kv", path: "secret/", options: { version: "2" } } }];
  }
  if (mount !== undefined) {
    return mount === "pki" ? [200, { data: { type: "pki", path: "pki/" } }] : DENIED;
  }
  const [, verb, rest] = /^(\w+ \w+\/\w+)\/(.+)$/.exec(call) ?? [];
  const path = `secret/${rest}`;
  switch (verb) {
    case "GET secret/data":
      return secrets.has(path)
        ? [200, { data: { data: secrets.get(path) } }]
        : [404, { errors: [] }];
    case "PUT secret/data":
    case "POST secret/data":
      if (!body.data) return [400, { errors: ["no data provided"] }];
      secrets.set(path, body.data);
      return [200, { data: {} }];
    case "DELETE secret/metadata":
      secrets.delete(path);
      return [204];
    case "POST pki/sign": {
      if (rest !== "soul-seed") return [400, { errors: [`unknown role: ${rest}`] }];
      if (!body.csr) return [400, { errors: ['"csr" is empty'] }];
      const { certificate, serial } = await authority.sign(
        String(body.csr),
        String(body.common_name),
        (parseDuration(String(body.ttl)) ?? 0) * 1000,
      );
      return [200, {
        data: { certificate, issuing_ca: authority.certificate, serial_number: serial },
      }];
    }
    default:
      return [404, { errors: ["no handler for route"] }];
  }
}

export async function startVault(): Promise<LabVault> {
  const held = {
    token: crypto.randomUUID(),
    authority: await createAuthority(),
    secrets: new Map<string, unknown>(),
  };
  let frozen: PromiseWithResolvers<void> | undefined;
  let port = 0;
  const server = createServer({ keepAliveTimeout: 0 }, async (request, response) => {
    const [status, body] = await text(request).then(async (sent) => {
      await frozen?.promise;
      if (request.headers["x-vault-token"] !== held.token) return DENIED;
      return await answer(
        held,
        `${request.method} ${request.url?.slice("/v1/".length)}`,
        JSON.parse(sent || "{}"),
      );
    }).catch((): Answer => [400, { errors: ["request could not be parsed"] }]);
    response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
  });
  const start = async () => {
    if (!server.listening) await once(server.listen(port, "127.0.0.1"), "listening");
    port = (server.address() as AddressInfo).port;
  };
  const thaw = () => {
    frozen?.resolve();
    frozen = undefined;
  };
  const close = async () => {
    const closed = new Promise((resolve) => server.close(resolve));
    server.closeAllConnections();
    thaw();
    await closed;
  };
  await start();
  return {
    ...held,
    url: `http://127.0.0.1:${port}`,
    start,
    close,
    kill: close,
    thaw,
    freeze: () => void (frozen ??= Promise.withResolvers()),
  };
}
