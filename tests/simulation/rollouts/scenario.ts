// SPDX-License-Identifier: AGPL-3.0-or-later

/** The steps of the tests that tell one story through the real CLI. @module */

import { splitWords } from "../../../soulstack/hosts/ini.ts";
import { commitOf } from "../../../adapters/git/testing_checkout.ts";
// deno-lint-ignore batuta/no-side-effect-import -- Loading it on demand would take real time in a run.
import "../../../controllers/fleet/git_sources/repository.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ConfigRollback } from "../../../resources/config/config_rollback.ts";
import { errorOf } from "../../../resources/config/health_gate_failure.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { formatSources } from "../../../resources/cluster/image_sources.ts";
import { ANNOTATION_IMAGE_SOURCES } from "../../../resources/labels.ts";
import { FeaturesConfig } from "../../../resources/system/server.ts";
import { put } from "../../../server/changes/testing.ts";
import { WITH_FULL_TIER } from "../../support/full_tier.ts";
import type { Answer, CtlResult } from "../cli/ctl.ts";
import { INSTALL_IMAGES, type Ports } from "../server/ports.ts";
import { type Fixture, type FixtureOptions, startFixture } from "../world/fixture.ts";
import type { Machine } from "../world/machine.ts";
import { MINUTE_MS } from "../world/site.ts";
import { CLUSTER } from "../world/world.ts";

/** A patch with which the kubelet keeps exiting. */
export const BAD_KUBELET = "machine: {kubelet: {extraArgs: {log-flush-frequency: no-such-value}}}";

/** A test in a cluster of one control plane and two workers. */
export function scenario(
  name: string,
  run: (fixture: Fixture) => Promise<void>,
  options: FixtureOptions = {},
): void {
  Deno.test(name, async () => {
    await using fixture = await startFixture({
      controlPlanes: 1,
      workers: 2,
      spares: 0,
      ...options,
    });
    fixture.commandTimeoutMinutes = 30;
    fixture.site.wrapsApiPorts = true;
    await run(fixture);
  });
}

/** Like {@linkcode scenario}, in the tier `full`. */
export const fullScenario: typeof scenario = WITH_FULL_TIER ? scenario : () => {};

/** Whether a machine's configuration contains the text. */
export function has(text: string): (machine: Machine) => boolean {
  return ({ config }) => config?.text.includes(text) === true;
}

/** The machines that have ever got a configuration with the text, in that order. */
export function listReached({ site }: Fixture, text: string): Machine[] {
  const calls = site.calls.all.filter(({ action, config }) =>
    action === "configure" && config?.text.includes(text)
  );
  return [...new Set(calls.map(({ machine }) => machine))];
}

/** Waits until the condition holds, every machine is ready, and no rollout is left. */
export function settle({ site }: Fixture, expected: string, holds: () => boolean): Promise<void> {
  return site.until(
    `${expected}, and the rollout ends`,
    () =>
      holds() &&
      site.list(ClusterMachineStatus).every(({ spec }) => spec.ready && spec.configUpToDate) &&
      site.list(MachineSetSlots).every(({ spec }) => spec.slots.length === 0),
    20 * MINUTE_MS,
  );
}

/** Waits until a machine has its earlier patches back after such a failure. */
export function untilRolledBack({ site }: Fixture, cause: RegExp): Promise<void> {
  return site.until(
    `a patch is rolled back for ${cause}`,
    () =>
      site.list(ConfigRollback).some(({ spec: { isComplete, failure } }) =>
        isComplete && cause.test(`${failure?.summary}: ${failure && errorOf(failure)}`)
      ),
    10 * MINUTE_MS,
  );
}

/** How a command differs from one that succeeds with `--yes`. */
export interface CommandOptions {
  readonly outcome?: CtlResult["outcome"];
  /** The text of the file that the word `FILE` names. */
  readonly file?: string;
  readonly answer?: Answer;
}

/** Runs the words after `batuta ctl`, and returns the output, which must match. */
export async function expectOutput(
  fixture: Fixture,
  line: string,
  expected: RegExp,
  { outcome = "succeeded", file = "", answer }: CommandOptions = {},
): Promise<string> {
  using cleanup = new DisposableStack();
  const path = cleanup.adopt(Deno.makeTempFileSync({ suffix: ".yaml" }), Deno.removeSync);
  Deno.writeTextFileSync(path, file);
  const result = await fixture.run(
    splitWords(line).map((word) => word === "FILE" ? path : word),
    answer,
  );
  fixture.site.expect(`"${line}" has ${outcome}`, result.outcome === outcome);
  fixture.site.expect(`"${line}" prints ${expected}`, expected.test(result.output));
  return result.output;
}

/** Repeats `explain` until its text matches, and returns that. */
export async function untilExplained(fixture: Fixture, expected: RegExp): Promise<string> {
  for (let tries = 0;; tries++) {
    const { output } = await fixture.runQuietly(["explain", "cluster", CLUSTER]);
    if (expected.test(output)) return output;
    fixture.site.expect(`explain prints ${expected}, and not:\n${output}`, tries < 20);
    await fixture.wait(0.25);
  }
}

/** Restarts the server with other answers of Talos or Kubernetes. */
export async function wrapPorts({ site }: Fixture, wrap: (ports: Ports) => Ports): Promise<void> {
  const { wrapPorts: earlier } = site;
  await site.stopServer();
  site.wrapPorts = (ports) => wrap(earlier(ports));
  await site.pass(3 * site.stepMs);
}

/** Restarts the server with a controller that the simulation leaves out. */
export async function addController({ site }: Fixture, name: string): Promise<void> {
  site.extraControllers = [...site.extraControllers, name];
  await site.stopServer();
  await site.pass(3 * site.stepMs);
}

/** Restarts the server with image sources, without which `cluster show` fails. */
export async function publishImageSources({ site }: Fixture): Promise<void> {
  const sources = formatSources({
    distribution: "",
    factory: `https://${INSTALL_IMAGES.factoryHost}`,
    installerImage: "",
    kubernetesRegistry: "",
    discoveryEndpoint: "",
    credentialsRevision: 0,
  });
  await site.stopServer();
  await site.user.edit(FeaturesConfig, "features", {}, { [ANNOTATION_IMAGE_SOURCES]: sources });
  await site.pass(3 * site.stepMs);
}

/** Pushes a template to the git source of the cluster, which must apply it without a confirmation. */
export async function push({ site, world }: Fixture, template: string): Promise<void> {
  world.command("push a template");
  world.head = commitOf({ "cluster.yaml": template });
  if (site.list(GitSource).length === 0) {
    const spec = { url: "https://git.example.com/fleet.git", interval: "1m" };
    await site.user.client.apply(() => [put(GitSource, CLUSTER, { spec })]);
  }
  await site.until(
    "the commit is applied",
    () => site.list(GitSourceStatus)[0]?.spec.appliedCommit === world.head.commit,
    3 * MINUTE_MS,
  );
}
