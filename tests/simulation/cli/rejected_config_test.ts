// SPDX-License-Identifier: AGPL-3.0-or-later

// A machine gets no Talos version that would refuse the configuration that it has.

import { deepStrictEqual, doesNotMatch, match, ok } from "node:assert/strict";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { fullTest } from "../../support/full_tier.ts";
import { LAYOUT } from "../world/cluster.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { MINUTE_MS } from "../world/site.ts";

/** The first release that refuses the patch below. */
const STRICT = "1.13.11";
const CLOCK = "machine: {time: {servers: [/dev/rtc0]}}";
const PTP = CLOCK.replace("rtc", "ptp");

async function start(): Promise<Fixture> {
  const fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 0 });
  for (const version of [STRICT, "1.14.9"]) {
    const spec = { version, compatibleKubernetesVersions: [LAYOUT.kubernetes] };
    await fixture.site.user.put(OfferedTalosVersion, version, { spec });
  }
  return fixture;
}

/** The machines that have installed a version, each with whether its configuration then had the patch. */
function installsOf({ site }: Fixture): string[] {
  return site.calls.all.filter(({ action }) => action === "install").map(({ machine, config }) =>
    `${machine.hostname} ${config?.text.includes("/dev/rtc0") ? "invalid" : "valid"}`
  );
}

async function finishes(fixture: Fixture, version: string): Promise<void> {
  const isDone = () =>
    ["cp-1", "worker-1"].every((name) => fixture.machine(name).version === version);
  ok(await fixture.site.pass(60 * MINUTE_MS, isDone));
}

Deno.test("a command is refused, and a direct write holds the upgrade until it is rolled back", async () => {
  await using fixture = await start();
  await fixture.patch("clock", CLOCK);
  match(
    await fixture.refused(`cluster upgrade one --talos ${STRICT}`),
    /cp-1.*worker-1 cannot get Talos 1.13.11.*machine.time.servers.*config patch/s,
  );
  await fixture.site.user.requestVersion("talosVersion", STRICT);
  await fixture.wait(5);
  match((await fixture.attempt("explain one")).output, /would refuse.*machine.time.servers/s);
  await fixture.ctl("rollout undo one/talos");
  deepStrictEqual(installsOf(fixture), []);
});

fullTest(
  "a change that fixes the patch and upgrades gives each machine the fix first",
  async () => {
    await using fixture = await start();
    await fixture.patch("clock", CLOCK);
    await fixture.wait(15);
    const files = [
      (await fixture.ctl("get cluster one -o yaml")).replace("1.13.0", STRICT),
      (await fixture.ctl("get configpatch 500-clock-one -o yaml")).replace("rtc0", "ptp0"),
    ];
    await fixture.ctl("apply -f FILE", files.join("---\n"));
    await finishes(fixture, STRICT);
    deepStrictEqual(installsOf(fixture), ["cp-1 valid", "worker-1 valid"]);
  },
);

Deno.test("a patch that arrives during the drain stops the installation until it is fixed", async () => {
  await using fixture = await start();
  await fixture.ctl(`cluster upgrade one --talos ${STRICT} --no-wait`);
  await fixture.nextCall("cordon", "worker");
  await fixture.site.user.patch("clock", CLOCK);
  await fixture.wait(10);
  deepStrictEqual(installsOf(fixture), ["cp-1 valid"]);
  await fixture.site.user.patch("clock", PTP);
  await finishes(fixture, STRICT);
  deepStrictEqual(installsOf(fixture), ["cp-1 valid", "worker-1 valid"]);
});

Deno.test("the plan names what the new version changes, if that concerns the cluster", async () => {
  await using fixture = await start();
  const plan = () => fixture.ctl("cluster upgrade one --talos 1.14.9 --dry-run");
  doesNotMatch(await plan(), /TLS 1.3/);
  await fixture.patch("ciphers", "cluster: {apiServer: {extraArgs: {tls-cipher-suites: a}}}");
  match(await plan(), /On cp-1, Talos 1.14 runs kube-apiserver with TLS 1.3 only/);
});
