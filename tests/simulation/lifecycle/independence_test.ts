// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Whether a cluster boots without the server, as plans, `cluster show`, `doctor` and `explain` say it. @module */

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { formatSources } from "../../../resources/cluster/image_sources.ts";
import { ANNOTATION_IMAGE_SOURCES } from "../../../resources/labels.ts";
import {
  ClusterClockStatus,
  ClusterIndependence,
  verdictOf,
} from "../../../resources/risk/independence.ts";
import { ClusterRiskStatus } from "../../../resources/risk/risk.ts";
import { FeaturesConfig } from "../../../resources/system/server.ts";
import { configFacts } from "../../../talos/config/documents.ts";
import { listHostAddresses } from "../../../talos/config/generate/testing.ts";
import type { Config } from "../world/configs.ts";
import { type Fixture, type FixtureOptions, startFixture } from "../world/fixture.ts";
import { CLUSTER } from "../world/world.ts";

const SERVER = "fdae:41e4:649b:9303::1";
const NAME = "https://control-plane.batuta.internal:6443";

/** `cluster show` needs them. */
const SOURCES = {
  distribution: "",
  factory: "https://factory.example",
  installerImage: "",
  kubernetesRegistry: "",
  discoveryEndpoint: "",
  credentialsRevision: 0,
};

async function start(options: FixtureOptions): Promise<Fixture> {
  const fixture = await startFixture(options);
  const { site } = fixture;
  site.extraControllers = [...site.extraControllers, "risk."];
  fixture.commandTimeoutMinutes = 60;
  const annotations = { [ANNOTATION_IMAGE_SOURCES]: formatSources(SOURCES) };
  await site.user.edit(FeaturesConfig, "features", {}, annotations);
  await fixture.restartServer();
  await fixture.wait(0.5);
  return fixture;
}

function untilVerdict({ site, world }: Fixture, verdict: string): Promise<void> {
  return site.until(
    `the verdict is ${verdict}`,
    () => verdictOf(peekResource(world.state, ClusterIndependence, CLUSTER)?.spec) === verdict,
  );
}

/** The endpoint of a configuration, and the addresses of its host entries. */
function routeOf(config: Config | undefined): string {
  const documents = config?.documents ?? [];
  return [configFacts(documents).endpoint, ...listHostAddresses(documents)].join(" ");
}

Deno.test("the control plane at the endpoint is replaced once the advised command has run", async () => {
  await using fixture = await start({ workers: 1, spares: 1 });
  const { site, world } = fixture;
  const [first, spare] = [fixture.machine("cp-1"), fixture.machine("spare-1")];
  const endpointOf = (name: string): string =>
    `--control-plane-endpoint=https://${fixture.machine(name).address}:6443`;
  const { output: setting } = await fixture.attempt(
    `cluster set one ${endpointOf("cp-1")} --dry-run`,
  );
  match(setting, /1 machine will not boot without the server: the endpoint/);
  await fixture.ctl(`cluster set one ${endpointOf("cp-1")}`);
  await fixture.ctl("cluster status one --wait");
  await untilVerdict(fixture, "no");
  const shown = await fixture.ctl("cluster show one");
  match(shown, /Boots without the server: +no\n.*EndpointIsOneControlPlane/);

  const outage = /endpoint of 1 machine leads only to [^]* Services lose all pods there/;
  const disruptions = [
    "cluster reboot one",
    "cluster upgrade one --talos 1.13.10",
    "machine reboot cp-1",
    "machine shutdown cp-1",
    "machine out-of-service cp-1 --reason disk --power-off",
  ];
  for (const line of disruptions) match(await fixture.ctl(`${line} --dry-run`), outage);
  doesNotMatch(await fixture.ctl("machine reboot cp-2 --dry-run"), outage);

  const risk = /endpoint \S+ is the address of the control plane/;
  match(await fixture.refused("cluster scale one --remove cp-1"), /--accept-risk/);
  match((await fixture.attempt("machine wipe cp-1 --dry-run")).output, risk);
  const template = (await fixture.ctl("template export one")).replaceAll(first.id, spare.id);
  match((await fixture.attempt("apply -f FILE --dry-run", template)).output, risk);
  doesNotMatch(await fixture.ctl("cluster scale one --remove cp-2 --dry-run"), risk);
  await fixture.ctl("cluster set one --deletion-protection off");
  doesNotMatch(await fixture.ctl("cluster delete one --dry-run"), risk);

  match(await fixture.ctl("machine replace cp-1 --with spare-1 --no-wait"), risk);
  await fixture.wait(2);
  strictEqual(world.get(ClusterRiskStatus).spec.risks[0]?.code, "EndpointRemoved");
  match(await fixture.ctl("explain cluster one"), risk);
  strictEqual(spare.config, undefined);

  fixture.losses.erasable.add(first.id);
  await fixture.ctl(/\$ batuta ctl (cluster set .*)/.exec(shown)?.[1] ?? "");
  await site.until("the machine is wiped", () => first.config === undefined);
  await untilVerdict(fixture, "yes");
  await fixture.ctl("cluster status one --wait");
  doesNotMatch(await fixture.ctl("cluster reboot one --dry-run"), outage);
  deepStrictEqual(
    fixture.machine("worker-1").config?.hostEntries.toSorted(),
    site.controlPlanes.map(({ address }) => address).sort(),
  );
});

Deno.test("workers get their control planes' addresses, follow a replacement, and go back", async () => {
  await using fixture = await start({ controlPlanes: 1, workers: 2, spares: 1 });
  const { site: { workers, calls } } = fixture;
  const [first, second] = [fixture.machine("cp-1"), fixture.machine("spare-1")];
  const set = async (value: string): Promise<void> => {
    await fixture.ctl(`cluster set one --boot-without-server ${value}`);
    await fixture.ctl("cluster status one --wait");
  };
  // The cluster starts as an adopted or an older one does.
  await set("off");
  const readStates = () => workers.map(({ boots, config }) => ({ boots, text: config?.text }));
  const [before, balancer] = [readStates(), routeOf(workers[0]?.config)];
  match(balancer, /^https:\/\/\[\S+\]:10000$/);

  const plan = await fixture.ctl("cluster set one --boot-without-server on --dry-run");
  match(plan, /^\s*\+ *bootTimeout: 2m0s$/m);
  match(plan, /^\s*\+ +endpoint: https:\/\/control-plane\.batuta\.internal:6443$/m);
  doesNotMatch(plan, /reboots \d/);
  calls.all.length = 0;
  await set("on");
  for (const worker of workers) {
    const routes = new Set(calls.to(worker, "configure").map(({ config }) => routeOf(config)));
    const entries = `${first.address} ${SERVER}`;
    deepStrictEqual([...routes], [`${balancer} ${entries}`, `${NAME} ${entries}`]);
  }

  const atRemoval = new Set<string>();
  calls.listeners.push(({ action }) => {
    if (action === "remove member") workers.forEach(({ config }) => atRemoval.add(routeOf(config)));
  });
  fixture.losses.erasable.add(first.id);
  await fixture.ctl("machine replace cp-1 --with spare-1");
  await fixture.ctl("cluster status one --wait");
  deepStrictEqual([...atRemoval], [`${NAME} ${second.address} ${SERVER}`]);

  await set("off");
  deepStrictEqual(readStates(), before);
});

Deno.test("a clock that no time server confirms is reported, and leaves the verdict alone", async () => {
  await using fixture = await start({ controlPlanes: 1, workers: 1, spares: 0 });
  const { site, world } = fixture;
  const probeTime = () => Promise.resolve("network is unreachable");
  site.wrapPorts = (ports) => ({ ...ports, talos: { ...ports.talos, probeTime } });
  await fixture.restartServer();
  await untilVerdict(fixture, "yes");
  match(await fixture.ctl("cluster show one"), /^Boots without the server: +yes$/m);
  match(
    await fixture.ctl(
      "patch create wait --cluster one -f FILE --dry-run",
      "machine: {time: {bootTimeout: 2h}}",
    ),
    /2 machines will not boot without the server: /,
  );
  await site.until("both clocks are reported", () => {
    const { unconfirmed = {} } = peekResource(world.state, ClusterClockStatus, CLUSTER)?.spec ?? {};
    return world.machines.every(({ id }) => id in unconfirmed);
  });
  await fixture.wait(0.25);
  const unconfirmed = /no time server confirms the clock of [^]*network\s+is\s+unreachable/;
  const { output: findings } = await fixture.attempt("doctor");
  match(findings, unconfirmed);
  match(findings, /^Boots without the server: yes \(one\)$/m);
  match(await fixture.ctl("explain cluster one"), unconfirmed);
  match(await fixture.ctl("explain worker-1"), unconfirmed);
  await fixture.ctl("cluster status one --timeout 1m");
});
