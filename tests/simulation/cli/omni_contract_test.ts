// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** A contract that Omni's clients request, and resources that an earlier release stored without effect. @module */

import { deepStrictEqual, doesNotMatch, match, ok, rejects, strictEqual } from "node:assert/strict";
import { createRemoteState } from "../../../lib/cosi/remote/client.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import {
  newMetadata,
  peekResource,
  putResource,
  replaceResource,
} from "../../../lib/cosi/typed.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterConfigVersionContract as Contract } from "../../../resources/cluster/contract.ts";
import { ANNOTATION_INACTIVE } from "../../../resources/labels.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { openLocalChannel } from "./local_channel.ts";

/** A paused cluster on Talos 1.13 with the contract 1.12. */
async function start(): Promise<Fixture> {
  const fixture = await startFixture({ spares: 0, workers: 1, contract: "v1.12" });
  await fixture.ctl("rollout pause one");
  return fixture;
}

async function send(fixture: Fixture, call: (state: State) => Promise<unknown>): Promise<void> {
  const { services } = await fixture.site.user.client.connect();
  const channel = openLocalChannel(services, new AbortController().signal);
  await call(createRemoteState(channel)).finally(() => channel.close());
}

async function contractOf(fixture: Fixture): Promise<string | undefined> {
  await fixture.wait(0.2);
  return peekResource(fixture.world.state, ClusterConfigVersion, "one")?.spec.version;
}

Deno.test("the resource and `cluster set --contract` change one and the same contract", async () => {
  await using fixture = await start();
  const request = () =>
    send(
      fixture,
      (state) => putResource(state, Contract, { id: "one", spec: { version: "v1.13" } }),
    );
  await rejects(request(), /"batuta ctl cluster set one --contract default"/);
  await fixture.ctl("cluster set one --contract default");
  await request();
  strictEqual(await contractOf(fixture), "v1.13");
  await fixture.ctl("cluster set one --contract v1.12");
  strictEqual(await contractOf(fixture), "v1.12");
  strictEqual(peekResource(fixture.world.state, Contract, "one")?.spec.version, "v1.12");
  await fixture.ctl("cluster set one --contract v1.13");
  await fixture.ctl("delete clusterconfigversioncontract one");
  strictEqual(await contractOf(fixture), "v1.13");
});

Deno.test("doctor names what is stored without effect, and its advice ends each finding", async () => {
  await using fixture = await start();
  const { state } = fixture.world;
  await fixture.ctl("cluster set one --contract default");
  const spec = { version: "v1.13" };
  await putResource(state, Contract, {
    id: "one",
    annotations: { [ANNOTATION_INACTIVE]: "" },
    spec,
  });
  const type = "RotateEtcdCAs.omni.sidero.dev";
  const stored = [
    [{ namespace: "default", type }, ""],
    [{ namespace: "infra-provider:x", type: "Disks.omni.sidero.dev" }, ""],
    [MachineClass, "0a01617801"],
  ] as const;
  for (const [kind, hex] of stored) {
    await state.create({
      metadata: newMetadata(kind, "old"),
      protoSpec: Uint8Array.fromHex(hex),
      yamlSpec: "",
    });
  }
  strictEqual(await contractOf(fixture), "v1.12");
  const { output } = await fixture.attempt("doctor");
  deepStrictEqual(output.match(/[\w.]+\/(?:one|old)\b/g)?.sort(), [
    "ClusterConfigVersionContract/one",
    "MachineClass/old",
    `${type}/old`,
  ]);

  match(await fixture.ctl(`get ${type}`), /old/);
  await fixture.ctl(/batuta ctl (delete .*)/.exec(output)?.[1] ?? "");
  await fixture.ctl("apply -f FILE", await fixture.ctl("get machineclass old -o yaml"));
  const inactive = peekResource(state, Contract, "one");
  ok(inactive);
  await send(
    fixture,
    (state) => replaceResource(state, Contract, inactive, { spec, annotations: {} }),
  );
  strictEqual(await contractOf(fixture), "v1.13");
  doesNotMatch((await fixture.attempt("doctor")).output, /\/(?:one|old)\b/);
});
