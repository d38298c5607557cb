// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import type { TalosTarget } from "../../../talos/target.ts";
import { withNewConnections } from "./after_try_mode.ts";

Deno.test("only a node that has been in try mode gets its configurations on new connections", async () => {
  const log: string[] = [];
  const callsOf = (name: string) => {
    const call = ({ machineId }: TalosTarget): Promise<"atOnce"> => {
      log.push(`${machineId} ${name}`);
      return Promise.resolve("atOnce");
    };
    const close = (): void => void log.push("closed");
    return { tryConfiguration: call, applyConfiguration: call, [Symbol.dispose]: close };
  };
  const talos: Parameters<typeof withNewConnections>[0] = withNewConnections(
    callsOf("shared"),
    () => callsOf("new"),
  );
  const targetOf = (machineId: string) => ({ machineId }) as TalosTarget;
  const config = new Uint8Array();
  await talos.applyConfiguration(targetOf("a"), config, { trialMs: 60_000 });
  await talos.applyConfiguration(targetOf("a"), config);
  await talos.tryConfiguration(targetOf("a"), config);
  await talos.applyConfiguration(targetOf("b"), config);
  deepStrictEqual(log, ["a shared", "a new", "closed", "a new", "closed", "b shared"]);
});
