// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, rejects, strictEqual } from "node:assert/strict";
import { CodedError, codeOf, formatError } from "../lib/base/errors.ts";
import { silentLogger } from "../lib/base/log.ts";
import { Secret } from "../lib/base/redact.ts";
import { MachineService } from "../proto/gen/talos/machine_pb.ts";
import { createRpcServer } from "../lib/rpc/server.ts";
import { implementService } from "../lib/rpc/grpc/service.ts";
import { dialTcp, listenTcp } from "../lib/rpc/stream/tcp.ts";
import { type Authority, createAuthority, issue } from "../lib/rpc/stream/testing_certificates.ts";
import { wrapTlsServer } from "../lib/rpc/stream/tls.ts";
import { createTalosApi } from "./api.ts";
import { createTalosSessions, type TalosSessionsOptions } from "./session.ts";
import type { TalosTarget } from "./target.ts";

/** The machine's certificate: self-signed in maintenance mode, otherwise issued by this CA. */
type Mode = "maintenance" | Authority;

function untilAborted(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));
}

/** Starts a fake machine whose mode can change, and a session table that connects to it. */
async function startFixture(initial: Mode, options: Partial<TalosSessionsOptions> = {}) {
  const self = await createAuthority();
  const machine = { mode: initial, connections: 0, validity: {} };
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const server = createRpcServer({
    log: silentLogger,
    services: [
      implementService(MachineService, {
        // Up to Talos 1.13, this refusal quotes the diff of the configuration.
        applyConfiguration: ({ data }) => {
          const diff = new TextDecoder().decode(data);
          const text = `this config change can't be applied in immediate mode\ndiff:\n${diff}`;
          throw new CodedError("invalidArgument", text);
        },
        hostname: () => ({ messages: [{ hostname: "a" }] }),
        // Like apid in front of a machined that hangs: HTTP/2 works, and calls never end.
        version: (_request, { signal }) => untilAborted(signal),
        events: async function* (_request, { signal }) {
          yield await untilAborted(signal);
        },
      }),
    ],
  });
  const accept = async (): Promise<void> => {
    for await (const incoming of listener) {
      const { mode, validity } = machine;
      const issuer = mode === "maintenance" ? self : mode;
      const certificate = await issue(issuer, "O=machine", undefined, validity);
      const client = mode === "maintenance"
        ? {}
        : { ca: mode.cert, requestClientCert: "require" } as const;
      void wrapTlsServer(incoming.stream, { ...certificate, ...client }).then((stream) => {
        machine.connections += 1;
        return server.handle({ ...incoming, stream });
      }).catch(() => {});
    }
  };
  const accepting = accept();
  const sessions = createTalosSessions({
    ...options,
    log: silentLogger,
    net: {
      dial: (_, __, options) => dialTcp({ hostname: "127.0.0.1", port: listener.port, ...options }),
    },
  });
  return {
    machine,
    sessions,
    [Symbol.asyncDispose]: async () => {
      sessions.closeAll();
      listener.close();
      await accepting;
      await server.drain(0);
    },
  };
}

async function targetWith(authority: Authority | undefined): Promise<TalosTarget> {
  const target = { machineId: "m", address: "127.0.0.1", boot: "boot-1" };
  if (authority === undefined) return target;
  const { cert, key } = await issue(authority, "O=os:admin");
  return { ...target, credentials: { ca: authority.cert, crt: cert, key: new Secret(key) } };
}

Deno.test("the TLS mode is detected for each connection", async () => {
  const cluster = await createAuthority();
  const target = await targetWith(cluster);
  for (const mode of ["maintenance", cluster] as const) {
    await using fixture = await startFixture(mode);
    const { machine, isAuthenticated } = fixture.sessions.open(target);
    const { messages } = await machine.hostname({});
    strictEqual(messages[0]?.hostname, "a");
    strictEqual(isAuthenticated(), mode === cluster);
  }
});

Deno.test("a machine of another cluster rejects the connection with a clear error", async () => {
  const [cluster, other] = [await createAuthority(), await createAuthority()];
  await using fixture = await startFixture(other);
  for (const authority of [undefined, cluster]) {
    const { machine, isAuthenticated } = fixture.sessions.open(await targetWith(authority));
    await rejects(machine.hostname({}, { timeoutMs: 10_000 }), (error) => {
      match(formatError(error), /a cluster whose credentials this server does not have/);
      return error instanceof CodedError && codeOf(error) !== "internal";
    });
    strictEqual(isAuthenticated(), false);
  }
});

Deno.test("a certificate from a wrong clock is not taken for one of another cluster", async () => {
  const [cluster, other] = [await createAuthority(), await createAuthority()];
  for (
    const [issuer, year, message] of [
      [cluster, 1970, /cluster's CA, but expired at 1971-01-01.*clock/],
      [cluster, 2090, /cluster's CA, but is not valid before 2090-01-01/],
      [other, 1970, /credentials this server does not have/],
    ] as const
  ) {
    await using fixture = await startFixture(issuer);
    const [notBefore, notAfter] = [year, year + 1].map((each) => new Date(Date.UTC(each, 0)));
    fixture.machine.validity = { notBefore, notAfter };
    const { machine } = fixture.sessions.open(await targetWith(cluster));
    await rejects(machine.hostname({}, { timeoutMs: 10_000 }), (error) => {
      match(formatError(error), message);
      return true;
    });
  }
});

Deno.test("a session survives new credentials, but not removal from its cluster", async () => {
  const cluster = await createAuthority();
  await using fixture = await startFixture("maintenance");
  const { sessions, machine } = fixture;
  const opened = [undefined, cluster, cluster].map(targetWith);
  const seen = new Set();
  for (const target of opened) {
    const session = sessions.open(await target);
    await session.machine.hostname({});
    seen.add(session);
  }
  deepStrictEqual([seen.size, machine.connections], [1, 1]);
  // A machine that was removed from its cluster must be authenticated again.
  seen.add(sessions.open(await targetWith(undefined)));
  strictEqual(seen.size, 2);
});

Deno.test("a read on a new connection neither uses nor ends the shared session", async () => {
  const cluster = await createAuthority();
  const target = await targetWith(cluster);
  await using fixture = await startFixture(cluster);
  const { sessions, machine } = fixture;
  const api = createTalosApi(sessions);
  const connections = [];
  for (const onNewConnection of [false, true, true, false]) {
    // The fake machine has no resources.
    await rejects(
      api.readConfiguration(target, { onNewConnection }),
      (error) => codeOf(error) === "unimplemented",
    );
    connections.push(machine.connections);
  }
  deepStrictEqual(connections, [1, 2, 3, 3]);
});

Deno.test("the session with a cluster member ends when its API hangs, also in a large fleet", async () => {
  const cluster = await createAuthority();
  await using fixture = await startFixture(cluster, { keepaliveMs: 100, probeTimeoutMs: 100 });
  const target = await targetWith(cluster);
  // These sessions are never dialed, but they use up the probe budget.
  for (let index = 0; index < 10_000; index++) {
    fixture.sessions.open({ ...target, machineId: `other-${index}` });
  }
  const events = fixture.sessions.open(target).machine.events({}, { timeoutMs: 60_000 });
  await rejects(
    Array.fromAsync(events),
    (error) => /not answered a probe/.test(formatError(error)),
  );
});

Deno.test("a call that times out is followed by a probe, although the connection is not silent", async () => {
  const cluster = await createAuthority();
  await using fixture = await startFixture(cluster, { keepaliveMs: 600_000, probeTimeoutMs: 100 });
  const { machine } = fixture.sessions.open(await targetWith(cluster));
  await machine.hostname({});
  await Promise.all([
    rejects(
      Array.fromAsync(machine.events({}, { timeoutMs: 20_000 })),
      (error) => /not answered a probe/.test(formatError(error)),
    ),
    rejects(machine.version({}, { timeoutMs: 50 }), { code: "deadlineExceeded" }),
  ]);
});

Deno.test("a dry run tells of the reboot for a large file", async () => {
  const cluster = await createAuthority();
  await using fixture = await startFixture(cluster);
  const config = new TextEncoder().encode(`+ ${"x".repeat(64)}\n`.repeat(5_000));
  const api = createTalosApi(fixture.sessions);
  strictEqual(await api.tryConfiguration(await targetWith(cluster), config), "reboots");
});
