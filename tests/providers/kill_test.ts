// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// A step is a write by the SDK or a call to vCenter. The provider is killed after each step. The
// server is killed after every BATUTA_KILL_EVERY steps, at an offset that BATUTA_SEED determines.

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { SEED } from "../../lib/base/testing_seed.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { createResource, findResources } from "../../lib/cosi/typed.ts";
import { MachineRequestStatusSpec_Stage } from "../../proto/gen/omni/specs_pb.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { Link } from "../../resources/link/link.ts";
import { ProviderJoinConfig } from "../../resources/link/join_config.ts";
import {
  ConfigPatchRequest,
  MachineRequest,
  MachineRequestSet,
  MachineRequestStatus,
} from "../../resources/provider/machine_request.ts";
import { InfraProvider } from "../../resources/provider/infra_provider.ts";
import {
  type ServerProcess,
  startServerProcess,
  TALOS_VERSION,
} from "../support/server_process.ts";
import { buildSdk, Program, providerTest, serveAnswers } from "./programs.ts";
import { inSteps, until, untilNone } from "./site.ts";
import { startVcenter } from "./vcenter.ts";

const DECLARED = "infraProviders: [{id: vms}]\n";
const ORDER = {
  providerId: "vms",
  machineCount: 1,
  talosVersion: TALOS_VERSION,
  providerData: "cores: 1",
};

interface Run {
  readonly server: ServerProcess;
  readonly provider: Program;
  readonly vcenter: Awaited<ReturnType<typeof startVcenter>>;
  /** The steps at which the provider is paused. */
  readonly steps: { readonly name: string; readonly goOn: () => void }[];
}

/** Lets the provider go step by step until the condition holds. */
async function drive(
  run: Run,
  atStep: (name: string) => unknown,
  what: string,
  holds: () => Promise<boolean>,
): Promise<void> {
  while (!await holds()) {
    await until(run.server.state, what, () => {
      // The provider exits if a restarted server cannot resume its watches. Restart it as a
      // supervisor would.
      run.provider.start();
      return run.steps.length > 0 || holds();
    });
    const step = run.steps[0];
    if (step === undefined) continue;
    await run.vcenter.look();
    await atStep(step.name);
    run.steps.shift()?.goOn();
  }
}

/** Provisions and deprovisions one machine. `kill` is called once for each distinct step. */
async function liveOnce(
  run: Run,
  kill: (count: number) => unknown,
  whenMade?: () => Promise<void>,
): Promise<void> {
  const { server: { state }, vcenter } = run;
  const [seen, before] = [new Set<string>(), vcenter.cloud.made];
  const atStep = (name: string) => !seen.has(name) && kill(seen.add(name).size);
  await createResource(state, MachineRequestSet, "pool", { spec: ORDER });
  await drive(run, atStep, "the machine is made and bound", async () => {
    const statuses = await findResources(state, MachineRequestStatus);
    return statuses.some(({ spec }) =>
      spec.id !== "" && spec.stage === MachineRequestStatusSpec_Stage.PROVISIONED
    );
  });
  const requests = (await state.list(MachineRequest)).map(({ metadata }) => [metadata.id, true]);
  deepStrictEqual((await vcenter.look()).map(({ name, isOn }) => [name, isOn]), requests);
  await whenMade?.();
  await state.teardown(refOf(MachineRequestSet, "pool"));
  await drive(
    run,
    atStep,
    "the set is gone",
    async () => (await state.list(MachineRequestSet)).length === 0,
  );
  await untilNone(
    state,
    MachineRequest,
    MachineRequestStatus,
    ConfigPatchRequest,
    ConfigPatch,
    Link,
  );
  deepStrictEqual(await vcenter.look(), []);
  strictEqual(vcenter.cloud.made, before + 1);
  ok(seen.size >= 15, [...seen].join("\n"));
  console.log(`${seen.size} steps`);
}

async function restart({ server }: Run): Promise<void> {
  await server.end("SIGKILL");
  await server.start();
}

async function killsProvider(run: Run): Promise<void> {
  await liveOnce(run, () => run.provider.kill());
  match(
    run.server.logLines.join("\n"),
    /no resources left.*request removed without its provider/,
  );
}

async function killsServer(run: Run): Promise<void> {
  const { state, configPath } = run.server;
  const each = Number(Deno.env.get("BATUTA_KILL_EVERY") ?? 7);
  const seed = SEED;
  console.log(`BATUTA_SEED=${seed}`);
  await liveOnce(run, (count) => (count + seed) % each === 0 && restart(run), async () => {
    await Deno.writeTextFile(
      configPath,
      (await Deno.readTextFile(configPath)).replace(DECLARED, ""),
    );
    await restart(run);
    await rejects(
      createResource(state, MachineRequestSet, "more", { spec: ORDER }),
      /removed from the server configuration/,
    );
  });
  await untilNone(state, InfraProvider, ProviderJoinConfig);
}

providerTest("no VM is lost or created twice", async (t) => {
  const program = await buildSdk();
  await using cleanup = new AsyncDisposableStack();
  const server = cleanup.use(
    await startServerProcess({
      prepare: (folder) => Deno.writeTextFile(`${folder}/batuta.yaml`, DECLARED, { append: true }),
    }),
  );
  const vcenter = await startVcenter(cleanup, program);
  const steps: Run["steps"] = [];
  const { url } = cleanup.use(
    serveAnswers({ passed: (name) => new Promise<void>((goOn) => steps.push({ name, goOn })) }),
  );
  cleanup.defer(() => steps.forEach(({ goOn }) => goOn()));
  const provider = cleanup.use(
    new Program([program, "dynamic"], {
      PROVIDER_ID: "vms",
      OMNI_ENDPOINT: `http://127.0.0.1:${server.apiPort}`,
      SITE: url,
      VCENTER: vcenter.url,
      TELL_STEPS: "yes",
    }),
  );
  await inSteps(t, { server, provider, vcenter, steps }, {
    "when the provider is killed": killsProvider,
    "when the server is killed, and the provider leaves the configuration meanwhile": killsServer,
  });
});
