// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `core.service`, which controls whether a service runs and whether it starts at boot.
 *
 * @module
 */

import { basename } from "node:path";
import { getInitSystem, type Unit, type Verb } from "../backends/init_systems.ts";
import { failure, missing, unpredictable } from "../host/failure.ts";
import { type Host, runChecked } from "../host/host.ts";
import type { Module, Plan, Step } from "../host/plan.ts";
import { checkUptime } from "./service_uptime.ts";

interface DesiredUnit {
  readonly name: string;
  readonly daemon_reload?: string;
  readonly min_uptime?: string | undefined;
  readonly run?: "start" | "stop" | "restart" | "reload";
  readonly enabled?: boolean | undefined;
  readonly masked?: boolean;
}

/** The placeholder for a service that does not exist on the host. */
const NO_UNIT: Unit = { activity: "stopped", boot: "disabled", path: "" };

function needsUnit({ run, enabled }: DesiredUnit): boolean {
  return run !== undefined && run !== "stop" || enabled === true;
}

function chooseVerbs(desired: DesiredUnit, { activity, boot, path }: Unit): Verb[] {
  const { name, run, enabled, masked } = desired;
  if (boot === "masked" && needsUnit(desired)) {
    throw failure(
      "masked",
      `Cannot use the service "${name}": it is masked; use core.service.unmasked first`,
    );
  }
  if (boot === "fixed" && enabled === false) {
    throw failure("static", `Cannot disable "${name}": other units start it; mask it instead`);
  }
  if (masked && boot !== "masked" && path.startsWith("/etc/")) {
    throw failure(
      "in_the_way",
      `Cannot mask "${name}": its file "${path}" is at the path that the mask needs; remove it first`,
    );
  }
  const verbs: Verb[] = [];
  if (
    run === "restart" || run === "start" && activity !== "running" ||
    run === "stop" && activity !== "stopped"
  ) verbs.push(run);
  if (run === "reload") verbs.push(activity === "running" ? "reload" : "start");
  if (enabled && ["disabled", "partial"].includes(boot)) verbs.push("enable");
  if ((enabled === false || masked) && ["enabled", "partial"].includes(boot)) verbs.push("disable");
  if (masked && boot !== "masked") verbs.push("mask");
  if (masked === false && boot === "masked") verbs.push("unmask");
  return verbs;
}

function reportMissingUnit(desired: DesiredUnit, host: Host): void {
  const stem = desired.name.replace(/(?<=@).*|\.\w+$/, "");
  if (
    host.files.wouldChange((path) =>
      /\/(?:systemd|init\.d)\//.test(path) && basename(path).startsWith(stem)
    )
  ) {
    throw unpredictable(`An earlier task would write the service "${desired.name}"`);
  }
  const message =
    `Cannot find the service "${desired.name}" in ${host.os.initSystem}, the host's init system`;
  if (needsUnit(desired) || host.memory.unforeseenTask !== undefined) {
    throw missing("not_found", message);
  }
  host.warnings.add(message);
}

async function warnOfTriggers(name: string, { triggers = [] }: Unit, host: Host): Promise<void> {
  for (const trigger of triggers) {
    if ((await getInitSystem(host).find(trigger, "never"))?.activity !== "running") continue;
    host.warnings.add(`"${trigger}" is active, and can start "${name}" again: stop it first`);
  }
}

async function planUnit(
  desired: DesiredUnit,
  host: Host,
  resultOf: (unit: Unit) => Plan["result"] = () => ({}),
): Promise<Plan> {
  const { name } = desired;
  const system = getInitSystem(host);
  const unit = await system.find(name, desired.daemon_reload ?? "never") ?? NO_UNIT;
  if (unit === NO_UNIT) reportMissingUnit(desired, host);
  if (unit.boot === "fixed" && desired.enabled) {
    host.warnings.add(
      `"${name}" has no [Install] section: it starts at boot only if another unit wants it`,
    );
  }
  if (unit.boot === "masked" && host.memory.subjects.has(`service "${name}"`)) {
    throw unpredictable(`An earlier task would change the service "${name}"`);
  }
  if (desired.run === "stop") await warnOfTriggers(name, unit, host);
  const steps = chooseVerbs(desired, unit).map((verb): Step => ({
    summary: `${verb} ${name}`,
    needsRoot: true,
    hasSideEffects: desired.run !== undefined && verb !== "enable" && verb !== "disable",
    async act() {
      for (const command of system.commands(verb, name)) await runChecked(host, command);
    },
    foresee: () => host.memory.subjects.add(`service "${name}"`),
  }));
  const { run, min_uptime: minUptime } = desired;
  const isWatched = unit.process !== undefined && (run === "start" || run === "restart");
  const verify = () =>
    checkUptime(host, {
      name,
      minUptime,
      // A restart is also the way to run a one-shot service.
      mayExit: run === "restart" && minUptime === undefined,
      known: steps.length === 0 ? unit.process : undefined,
    });
  // A restart or reload has no `subject`, because it is not a state that planning again could verify.
  return {
    steps,
    result: { name, ...resultOf(unit) },
    ...isWatched && { verify },
    ...desired.run !== "restart" && desired.run !== "reload" && { subject: `service "${name}"` },
  };
}

export const serviceModule: Module<"service"> = {
  "core.service.running": (params, host) =>
    planUnit(
      { ...params, run: "start" },
      host,
      ({ boot }) => ({ active: true, enabled: params.enabled ?? boot === "enabled" }),
    ),
  "core.service.stopped": (params, host) => planUnit({ ...params, run: "stop" }, host),
  "core.service.restarted": (params, host) => planUnit({ ...params, run: "restart" }, host),
  "core.service.reloaded": (params, host) => planUnit({ ...params, run: "reload" }, host),
  "core.service.unmasked": (params, host) =>
    planUnit({ ...params, masked: false }, host, () => ({ masked: false })),
  "core.service.enabled": (params, host) =>
    planUnit({ ...params, enabled: true }, host, () => ({ enabled: true })),
  "core.service.disabled": (params, host) =>
    planUnit({ ...params, enabled: false }, host, () => ({ enabled: false })),
  "core.service.masked"(params, host) {
    if (host.os.initSystem !== "systemd") {
      throw failure(
        "no_backend",
        `Cannot mask "${params.name}" without systemd: disable it instead`,
      );
    }
    return planUnit({ ...params, masked: true }, host, () => ({ masked: true }));
  },
};
