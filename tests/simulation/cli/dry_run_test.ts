// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// A dry run says what the command would do, writes no resource, and changes no machine.

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { listLeaves } from "../../../cli/ctl/testing.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { implementService } from "../../../lib/rpc/grpc/service.ts";
import { ManagementService } from "../../../proto/gen/omni/management_pb.ts";
import { InfraMachineConfigSpec_AcceptanceStatus as Acceptance } from "../../../proto/gen/omni/specs_pb.ts";
import { MachineService } from "../../../proto/gen/talos/machine_pb.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { NEXT } from "../rollouts/operations.ts";
import { type CtlResult, runCtl } from "./ctl.ts";
import { InfraMachine, InfraMachineConfig } from "../../../resources/provider/infra_machine.ts";
import { InfraProvider } from "../../../resources/provider/infra_provider.ts";
import { Disks } from "../world/disks.ts";

/** Command lines, each with a part of its output. */
const ACCEPTED: Readonly<Record<string, RegExp>> = {
  "cluster defragment one": /defragment the etcd members/,
  "cluster defragment one --cancel": /stop defragmenting/,
  "cluster label one env=prod": /env=prod/,
  "cluster lock one": /Would lock/,
  "cluster manifests one --apply": /1 object would change/,
  "cluster reboot one --set control-planes": /cp-1.*reboots/,
  "rollout undo one/reboot": /[Ww]ithdraw|reboot/,
  "cluster rotate one talos-ca": /rotate the Talos CA/,
  "cluster unlock one --accept-changes": /Would unlock/,
  "cluster window create one --cron @daily --for 1h": /maintenance windows/,
  "cluster window delete one --all": /maintenance windows/,
  "cluster window open one": /maintenance windows/,
  "delete machinesetnode worker-1": /wipes/i,
  [`machine upgrade spare-1 --talos ${NEXT.talos}`]: /reboots into Talos/,
  "edit cluster one": /apply the edit/,
  "machine cordon worker-1": /gets no new pods/,
  "machine delete spare-1": /registration/,
  "machine drain worker-1": /evicted/,
  "machine install spare-4 --disk /dev/sda": /overwrites \/dev\/sda/,
  "machine label spare-1 rack=a": /rack=a/,
  "machine out-of-service worker-1 --reason fan --power-off": /powered off/,
  "machine power-on spare-2": /switches it on/,
  "machine readmit spare-1": /join once/,
  "machine reboot worker-1": /reboots/,
  "machine reboot cp-1 --force": /keeps its quorum/,
  "machine replace worker-1 --with spare-1": /Installs the replacement/,
  "machine reset-token spare-3": /invalidate/,
  "machine restart-service worker-1 kubelet": /restart service kubelet/,
  "machine return-to-service worker-3": /drain ends/,
  "machine revoke worker-1": /disconnect/,
  "machine shutdown worker-1 --wait": /drained first/,
  "machine split worker-1": /new UUID/,
  "machine uncordon worker-3": /no longer out of service/,
  "machine wipe worker-1": /wipe machine worker-1/,
  "machine wipe spare-1 --disk /dev/sda": /sda/,
  "machine wipe worker-4 --cancel": /cancel the removal/,
  "provider accept spare-2 --wipe": /wipe all disks/,
  "provider cordon spare-2": /stop the provider/,
  "provider delete unused": /remove provider/,
  "provider power-cycle spare-2": /cut the power/,
  "provider reject spare-2": /not to manage/,
  "provider set unused --join-transport plaintext": /unencrypted/,
  "provider uncordon spare-2": /again/,
};

const REFUSED: Readonly<Record<string, RegExp>> = {
  "delete cluster one": /deletion protection/,
  "machine install spare-1 --disk /dev/sda": /already installed/,
  "delete configpatch typo": /typo/,
  "machine delete worker-1": /belongs to cluster/,
  "machine reset-token 00000000-0000-4000-8000-999999999999": /has not joined/,
  "machine restart-service worker-1 kublet": /its services are kubelet/,
  [`machine upgrade worker-1 --talos ${NEXT.talos}`]: /it is in a cluster/,
  "cluster window create one --cron never --for 1h": /never/,
};

/** These commands always make a plan first, and their dry run ends after it. */
const ALWAYS_PLANNED = [
  /^(?:address|apply|backup|fleet|patch|revert|rollout|secret|site|source|template)\b/,
  /^cluster (?:adopt|create|delete|export|move|readopt|recover|release|restore|scale|set|upgrade)$/,
  /^machine (?:move|release|set)$/,
];

/** The simulated server lacks these methods. Any other call to their services fails. */
const READING_SERVICES = [
  implementService(MachineService, {
    serviceList: () => ({ messages: [{ services: [{ id: "kubelet" }] }] }),
  }),
  implementService(ManagementService, {
    async *kubernetesSyncManifests({ dryRun }) {
      strictEqual(dryRun, true);
      yield { path: "kube-proxy", diff: "+ image" };
    },
  }),
];

/** Gives the commands something to cancel or end, and a provider. */
async function prepare(fixture: Fixture): Promise<void> {
  fixture.addSpare();
  const blank = fixture.machine("spare-4");
  blank.disks = new Disks(blank.id, ["nothing"]);
  fixture.powerOff("spare-3");
  await fixture.ctl("cluster set one --max-unavailable 1");
  await fixture.ctl("machine out-of-service worker-3 --reason fan");
  await fixture.ctl("machine reboot worker-2 --no-wait");
  await fixture.ctl("machine wipe worker-4 --no-wait");
  await fixture.wait(3);
  const { state } = fixture.world;
  const provided = {
    id: fixture.machine("spare-2").id,
    spec: { acceptanceStatus: Acceptance.ACCEPTED },
  };
  await putResource(state, InfraMachine, provided);
  await putResource(state, InfraMachineConfig, provided);
  await putResource(state, InfraProvider, { id: "unused", spec: {} });
  await fixture.wait(0.5);
}

/** Fails if a machine gets a call, or if a resource other than a controller's changes. */
async function dryRun({ site, world }: Fixture, line: string): Promise<CtlResult> {
  const { services: served } = await site.user.client.connect();
  const services = [...READING_SERVICES, ...served];
  const observe = () => [
    site.calls.all.length,
    ...CATALOGUE.filter(({ writer }) => writer !== "controller").flatMap((type) =>
      world.state.snapshot(type)
    ).map(({ metadata: { type, id, version } }) => `${type} ${id} ${version}`),
  ];
  const before = observe();
  const result = await runCtl({ services, clock: world.clock, step: () => site.step() }, [
    ...line.split(" "),
    "--dry-run",
  ], 3_600_000);
  await site.pass(2_000);
  deepStrictEqual(observe(), before);
  return result;
}

Deno.test("each command with --dry-run has a line here, or always makes a plan", () => {
  const lines = Object.keys({ ...ACCEPTED, ...REFUSED });
  const missing = [...listLeaves()]
    .flatMap(([words, { options }]) =>
      options.some(({ long }) => long === "--dry-run") ? words : []
    )
    .filter((words) => !ALWAYS_PLANNED.some((pattern) => pattern.test(words)))
    .filter((words) => !lines.some((line) => line.startsWith(`${words} `)));
  deepStrictEqual(missing, []);
});

Deno.test("a dry run changes nothing, also with --yes", async (t) => {
  await using fixture = await startFixture({ workers: 4, spares: 3 });
  await prepare(fixture);
  Deno.env.set("VISUAL", `perl -pi -e s/1[.]13[.]0/${NEXT.talos}/`);
  for (const [line, expected] of Object.entries({ ...ACCEPTED, ...REFUSED })) {
    await t.step(line, async () => {
      const { outcome, output } = await dryRun(fixture, line);
      strictEqual(outcome, line in ACCEPTED ? "succeeded" : "failed", output);
      match(output, expected);
    });
  }
});
