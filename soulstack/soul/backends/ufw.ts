// SPDX-License-Identifier: AGPL-3.0-or-later

/** Plans the commands that change ufw. @module */

import { failure } from "../host/failure.ts";
import { checkFailureIsReal, type Host, runChecked, runUnchecked } from "../host/host.ts";
import { type Params, programStep, type Step } from "../host/plan.ts";
import { findProgram } from "../host/programs.ts";
import {
  ANYWHERE,
  formatRule,
  isPortOpen,
  parseRules,
  placeRule,
  type StoredRule,
} from "./ufw_rules.ts";

const SSH_PORT = 22;

function readRules(host: Host): StoredRule[] {
  return parseRules(new TextDecoder().decode(host.files.read("/etc/ufw/user.rules")));
}

export function isUfwEnabled(host: Host): boolean {
  return /^ENABLED=["']?yes/mi.test(new TextDecoder().decode(host.files.read("/etc/ufw/ufw.conf")));
}

/** `title` describes the rule in the summaries of the steps. */
export async function ufwRuleSteps(
  host: Host,
  { action, port, last_port, proto, source, interface: device }: Params<"core.firewall.present">,
  { isWanted, title }: { isWanted: boolean; title: string },
): Promise<Step[]> {
  const ports = last_port === undefined ? String(port) : `${port}:${last_port}`;
  const rule = { action, proto, ports, device, source: source ?? ANYWHERE };
  const step = (summary: string, verb: readonly string[], subject = rule) =>
    programStep(host, summary, [
      "ufw",
      ...verb,
      ...formatRule(subject, source !== undefined).split(" "),
    ]);
  // `status` lists nothing while the firewall is off.
  const isPresent = (await runChecked(host, ["ufw", "show", "added"])).split("\n")
    .some((line) => line.replace(/ comment .*/, "") === `ufw ${formatRule(rule)}`);
  if (!isWanted) return isPresent ? [step(`remove the rule: ${title}`, ["delete"])] : [];
  const { verb, misplaced, shadow } = placeRule(rule, readRules(host));
  if (shadow) {
    host.warnings.add(
      `The rule "${title}" has no effect until you remove ufw's rule ${shadow.number}, "${
        formatRule(shadow)
      }"`,
    );
  }
  const add = step(`add the rule: ${title}`, verb);
  if (misplaced === undefined) return isPresent ? [] : [add];
  const summary = `remove the rule from position ${misplaced.number}: ${formatRule(misplaced)}`;
  return [step(summary, ["delete"], misplaced), add];
}

async function findSshPorts(host: Host): Promise<number[]> {
  if (!findProgram("sshd")) return [SSH_PORT];
  const { stdout } = await runUnchecked(host, ["sshd", "-T"]);
  const ports = new Set(stdout.match(/(?<=^listenaddress \S+:)\d+\b(?![\w:\]])/gm)?.map(Number));
  return ports.size > 0 ? [...ports] : [SSH_PORT];
}

/** Returns the step that turns ufw on, unless that would close all of the SSH server's ports. */
export async function ufwEnableSteps(
  host: Host,
  sshPorts: readonly number[] | undefined,
): Promise<Step[]> {
  const isActive = /^Status: active/m.test(await runChecked(host, ["ufw", "status"]));
  if (isActive && isUfwEnabled(host)) return [];
  const [ports, rules] = [sshPorts ?? await findSshPorts(host), readRules(host)];
  if (ports.length > 0 && !ports.some((port) => isPortOpen(rules, port))) {
    const fault = `No rule allows the SSH port ${ports.join(" or ")}`;
    checkFailureIsReal(host, fault);
    throw failure(
      "lockout",
      `${fault}, so the firewall stays off: add one with core.firewall.present first, or set ssh_ports`,
    );
  }
  // A firewall that is loaded halfway drops every packet.
  return [{ ...programStep(host, "turn ufw on", ["ufw", "--force", "enable"]), mustFinish: true }];
}
