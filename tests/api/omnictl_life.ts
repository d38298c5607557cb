// SPDX-License-Identifier: AGPL-3.0-or-later

/** Takes a cluster from the first boot of its machines to its deletion with `omnictl`. @module */

import { doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { type DefaultSite, isConfigured } from "./default_site.ts";

/** What the template says. */
interface Desired {
  readonly talos: string;
  readonly kubernetes: string;
  readonly workers: readonly EmulatedMachine[];
  readonly timeZone: string;
}

function templateOf(name: string, controlPlane: EmulatedMachine, desired: Desired): string {
  return `kind: Cluster
name: ${name}
talos: {version: v${desired.talos}}
kubernetes: {version: v${desired.kubernetes}}
patches: [{name: time-zone, inline: {machine: {env: {TZ: ${desired.timeZone}}}}}]
---
kind: ControlPlane
machines: [${controlPlane.uuid}]
---
kind: Workers
machines: [${desired.workers.map(({ uuid }) => uuid).join()}]
`;
}

/** Each step is judged by the machines, as soon as the client says that it has ended. */
export async function livesWithOmnictl(
  site: DefaultSite,
  program: string,
  name: string,
): Promise<void> {
  const { home, run, fail, start } = await site.openWorkstation();
  const omnictl = (line: string) => run(`${program} ${line}`);
  const kernelArgs = /^siderolink\.api=.*/m.exec(await omnictl("jointoken kernel-args"))?.[0] ?? "";
  match(kernelArgs, /^siderolink\.api=https:/);
  const controlPlane = site.boot(kernelArgs);
  const [first, second] = [site.boot(kernelArgs), site.boot(kernelArgs)];
  for (const { uuid } of [controlPlane, first, second]) {
    await using watch = start(`${program} get machinestatuses --watch -o yaml`);
    await watch.sees(new RegExp(`id: ${uuid}\\n(?:(?!\\nmetadata:)[^])*systemdisk:`));
  }
  let desired: Desired = {
    talos: "1.13.9",
    kubernetes: "1.34.1",
    workers: [first],
    timeZone: "UTC",
  };
  const sync = async (change: Partial<Desired>): Promise<void> => {
    desired = { ...desired, ...change };
    await Deno.writeTextFile(`${home}/cluster.yaml`, templateOf(name, controlPlane, desired));
    await omnictl("cluster template sync -f cluster.yaml");
    const members = [controlPlane, ...desired.workers];
    match(
      await omnictl("cluster template status -f cluster.yaml --wait 10m"),
      new RegExp(`RUNNING Ready \\(${members.length}/${members.length}\\)`),
    );
    doesNotMatch(await omnictl("cluster template diff -f cluster.yaml"), /^[+-]/m);
    for (const machine of members) {
      strictEqual(machine.view().version, `v${desired.talos}`);
      ok(machine.config?.includes(`kubelet:v${desired.kubernetes}`), "the kubelet's version");
      ok(machine.config?.includes(`TZ: ${desired.timeZone}`), "the patch");
    }
  };

  await sync({});
  await omnictl(`kubeconfig -c ${name} --service-account --user robot`);
  match(await run("kubectl get --raw /api/v1/nodes"), /NodeList/);
  for (const grantType of ["auto", "authcode", "authcode-keyboard"]) {
    await omnictl(`kubeconfig -c ${name} --grant-type ${grantType} ${grantType}.yaml`);
  }
  await omnictl(`talosconfig -c ${name}`);
  match(await run(`talosctl version -n ${controlPlane.uuid}`), /Server:[^]*v1\.13\.9/);

  await sync({ workers: [first, second] });
  await sync({ workers: [second] });
  ok(!isConfigured(first));
  await sync({ timeZone: "Asia/Tokyo" });
  await sync({ talos: "1.14.0" });
  await omnictl(`cluster kubernetes upgrade-pre-checks ${name} --to 1.35.0`);
  await sync({ kubernetes: "1.35.0" });
  match(await omnictl(`cluster template export -c ${name}`), /version: v1\.35\.0[^]*Asia\/Tokyo/);

  const refusal = await fail(`${program} cluster template delete -f cluster.yaml`);
  const advice = /"batuta (ctl [^"]*)"/.exec(refusal)?.[1];
  ok(advice && [controlPlane, second].every(isConfigured), refusal);
  await site.run(0, ...advice.split(" "));
  await omnictl("cluster template delete -f cluster.yaml");
  ok(![controlPlane, second].some(isConfigured));
}
