// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { codeOf } from "../../lib/base/errors.ts";
import { type Logger, silentLogger } from "../../lib/base/log.ts";
import { State } from "../../proto/gen/cosi/resource_pb.ts";
import { MachineService } from "../../proto/gen/talos/machine_pb.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { wrapTlsClient } from "../../lib/rpc/stream/tls.ts";
import { reach, withMachine } from "../testing_machine.ts";

const VERSION = `/${MachineService.typeName}/${MachineService.method.version.name}`;

Deno.test("a machine disconnects a client that probes by PING, but not one that probes by RPC", () =>
  withMachine({}, async (server, machine) => {
    const address = await reach(machine, ({ stage }) => stage === "maintenance");
    // The API starts listening shortly after the machine enters maintenance mode.
    await server.connect(address);
    const reasons: (string | undefined)[] = [];
    const log: Logger = {
      ...silentLogger,
      debug: (_message, { reason } = {}) => void reasons.push(reason),
    };
    /** Opens an idle watch. `ended` resolves to the error code that ends it. */
    const watch = (options: { readonly probe?: { path: string; request: Uint8Array } }) => {
      const channel = createChannel({
        authority: `[${address}]:50000`,
        dial: async () =>
          await wrapTlsClient(await server.dial(address, 50000), {
            insecure: true,
            verifyAddress: address,
          }),
        keepaliveMs: 50,
        log,
        ...options,
      });
      const kind = { namespace: "runtime", type: "ExtensionStatuses.runtime.talos.dev" };
      const ended = (async () => {
        try {
          for await (const _event of createClient(State, channel).watch(kind));
        } catch (error) {
          return codeOf(error);
        }
      })();
      return { ended, close: () => channel.close() };
    };
    const calls = () => machine.calls.get("Version") ?? 0;
    const calling = watch({ probe: { path: VERSION, request: new Uint8Array() } });
    const pinging = watch({});
    assert.equal(await pinging.ended, "unavailable");
    assert.deepEqual(reasons, ["too_many_pings"]);
    pinging.close();
    const before = calls();
    const answered = machine.until(() => calls() > before + 3, AbortSignal.timeout(60_000));
    assert.equal(await Promise.race([answered.then(() => "answered"), calling.ended]), "answered");
    calling.close();
    await calling.ended;
  }));
