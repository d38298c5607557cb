// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, fail, rejects, strictEqual } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { createStateService } from "../../lib/cosi/remote/service.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { fakeResource } from "../../lib/cosi/testing.ts";
import { TrialService } from "../../proto/gen/batuta/trial_pb.ts";
import { State } from "../../proto/gen/cosi/resource_pb.ts";
import { ManagementService } from "../../proto/gen/omni/management_pb.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import { dialTcp, listenTcp } from "../../lib/rpc/stream/tcp.ts";
import { createDecompressor } from "./compression/dictionary.ts";
import { type Authorizer, createAuthorizer } from "./authorizer.ts";
import { createAuthorizingServer } from "./authorizing_server.ts";
import { textReply } from "./http.ts";
import { logHandlers } from "./machine_logs.ts";
import { createManagementServices, schematicHandlers } from "./management.ts";
import { createPolicy } from "./policy.ts";
import { createRemovals } from "./removals.ts";
import { createDryRunService } from "./dry_run.ts";

const ID = "1d4f0c6e-0000-4000-8000-000000000001";
const AS_ANN = { metadata: { "x-name": "ann" } };

/**
 * Admits any caller that sends a name, and allows nothing. Its errors show the arguments that it
 * received.
 */
function namingGate(): Authorizer {
  const names = new WeakMap<Caller, string>();
  const naming: Pick<Authorizer, "admit" | "allow"> = {
    async admit(caller) {
      const name = await Promise.resolve(caller.metadata.text("x-name"));
      const asked = `${caller.remoteAddress} ${caller.path}`;
      if (name === undefined) throw new CodedError("unauthenticated", asked);
      if (name === "banned") throw new CodedError("permissionDenied", asked);
      names.set(caller, name);
    },
    allow(caller, verb, { type }) {
      throw new CodedError("permissionDenied", `${names.get(caller)} may not ${verb} ${type}`);
    },
  };
  return Object.assign(createAuthorizer(CATALOGUE), naming);
}

async function serve(cleanup: AsyncDisposableStack) {
  const state = await openState({ store: openMemoryStore() });
  cleanup.defer(() => state.close());
  const authorizer = namingGate();
  const checks = { authorizer, types: CATALOGUE, state, decompressor: createDecompressor() };
  const unreached = (): never => fail("a refused call was carried out");
  const services = [
    createStateService(state, { policy: createPolicy(checks), removalOf: createRemovals(state) }),
    createDryRunService({ ...checks, clock: systemClock }),
    ...createManagementServices({
      ...schematicHandlers({ upload: unreached }),
      ...logHandlers(authorizer, { readLog: unreached }, () => []),
    }),
  ];
  const http = { "/page": () => textReply(200, ["ok"]) };
  const server = createAuthorizingServer(authorizer, { services, http, log: silentLogger });
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const { port } = listener;
  const serving = server.serve(listener);
  const channel = createChannel({
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port, signal }),
    authority: "test",
  });
  cleanup.defer(async () => {
    channel.close();
    server.close();
    await serving;
  });
  return { services, channel, port };
}

Deno.test("createAuthorizingServer() runs no method for a caller that is not admitted", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { services, channel } = await serve(cleanup);
  for (const { path } of services.flatMap(({ methods }) => methods)) {
    await rejects(channel.rawCall(path, new Uint8Array()), {
      code: "unauthenticated",
      message: `127.0.0.1 ${path}`,
    });
  }
});

Deno.test("createAuthorizingServer() shows pages only to admitted callers, in both versions of HTTP", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { port } = await serve(cleanup);
  for (const http2 of [false, true]) {
    using client = Deno.createHttpClient({ http1: !http2, http2 });
    const get = async (headers: Record<string, string>) => {
      const reply = await fetch(`http://127.0.0.1:${port}/page?a=b`, { client, headers });
      return [reply.status, await reply.text()];
    };
    deepStrictEqual(await get({}), [401, "127.0.0.1 /page?a=b\n"]);
    deepStrictEqual(await get({ "X-Name": "banned" }), [403, "127.0.0.1 /page?a=b\n"]);
    deepStrictEqual(await get({ "X-Name": "ann" }), [200, "ok\n"]);
  }
});

Deno.test("the state, dry-run and log services authorize resources for the admitted caller", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { channel } = await serve(cleanup);
  const state = createClient(State, channel);
  // Deleting a Machine uses a separate code path, which deletes the Link.
  const ref = refOf(Machine, ID);
  const refusal = (verb: string) => ({ message: `ann may not ${verb} ${Machine.type}` });
  await rejects(state.get(ref, AS_ANN), refusal("get"));
  await rejects(Array.fromAsync(state.list(ref, AS_ANN)), refusal("list"));
  await rejects(Array.fromAsync(state.watch(ref, AS_ANN)), refusal("watch"));
  await rejects(state.teardown(ref, AS_ANN), refusal("teardown"));
  await rejects(state.destroy(ref, AS_ANN), refusal("destroy"));
  await rejects(state.teardownAndDestroy(ref, AS_ANN), refusal("teardown"));
  const lines = createClient(ManagementService, channel).machineLogs({ machineId: ID }, AS_ANN);
  await rejects(Array.fromAsync(lines), refusal("get"));
  const { wire } = new RawResource(fakeResource(Machine, ID, {}).metadata, new Uint8Array());
  const resources = [new Uint8Array(wire)];
  const trial = await createClient(TrialService, channel).apply({ resources }, AS_ANN);
  strictEqual(trial.refusal, refusal("get").message);
});
