// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `core.firewall`, which adds and removes single ufw or firewalld rules. A rule never
 * turns the firewall on, because that could lock the operator out.
 *
 * @module
 */

import { isUfwEnabled, ufwEnableSteps, ufwRuleSteps } from "../backends/ufw.ts";
import { networkOf } from "../backends/ufw_rules.ts";
import { failure, missing } from "../host/failure.ts";
import { describeExit, type Host, runChecked, runUnchecked } from "../host/host.ts";
import { type Module, type Params, type Plan, programStep, type Step } from "../host/plan.ts";
import { findProgram } from "../host/programs.ts";

type Rule = Params<"core.firewall.present">;

const IS_OFF = "The firewall is off: its rules are stored and have no effect";

function portsOf({ port, last_port }: Rule): string {
  return last_port === undefined ? String(port) : `${port}-${last_port}`;
}

function describePackets(rule: Rule): string {
  const device = rule.interface === undefined ? "" : ` on ${rule.interface}`;
  return `${portsOf(rule)}/${rule.proto} from ${rule.source ?? "anywhere"}${device}`;
}

function titleOf(rule: Rule): string {
  return `${rule.action} ${describePackets(rule)}`;
}

function ufwSteps(rule: Rule, isWanted: boolean, host: Host): Promise<Step[]> {
  const { zone } = rule;
  if (zone !== undefined) {
    throw failure(
      "invalid_params",
      `Parameter "zone" is for firewalld, and this host has ufw: got "${zone}"`,
    );
  }
  if (!isUfwEnabled(host)) host.warnings.add(IS_OFF);
  return ufwRuleSteps(host, rule, { isWanted, title: titleOf(rule) });
}

/** firewalld applies all denials first, so a denied port has no exceptions. */
async function warnOfDeniedPort(host: Host, rule: Rule, program: readonly string[]): Promise<void> {
  const isException = rule.action === "allow" && rule.source !== undefined;
  const isDenial = rule.action === "deny" && rule.source === undefined;
  if (!isException && !isDenial) return;
  const zone = rule.zone ? [`--zone=${rule.zone}`] : [];
  const rules = await runChecked(host, [...program, ...zone, "--list-rich-rules"]);
  const port = `port port="${portsOf(rule)}" protocol="${rule.proto}"`;
  if (!rules.includes(isDenial ? `${port} accept` : `rule ${port} drop`)) return;
  host.warnings.add(
    `With firewalld, the denial of ${
      portsOf(rule)
    }/${rule.proto} also blocks the sources that other rules allow: remove the denial`,
  );
}

async function firewalldSteps(rule: Rule, isWanted: boolean, host: Host): Promise<Step[]> {
  const [{ action, proto, source, zone }, port] = [rule, portsOf(rule)];
  if (rule.interface !== undefined) {
    throw failure(
      "invalid_params",
      `Parameter "interface" is for ufw, and this host has firewalld: name the zone of "${rule.interface}"`,
    );
  }
  const from = source === undefined ? "" : ` family="ipv4" source address="${source}"`;
  const what = action === "allow" && source === undefined
    ? `port=${port}/${proto}`
    : `rich-rule=rule${from} port port="${port}" protocol="${proto}" ${
      action === "allow" ? "accept" : "drop"
    }`;
  const isOn = (await runUnchecked(host, ["firewall-cmd", "--state"])).code === 0;
  if (!isOn) host.warnings.add(IS_OFF);
  // Change the runtime and permanent rules separately: a reload would drop other runtime rules.
  const sets = isOn
    ? { running: ["firewall-cmd"], stored: ["firewall-cmd", "--permanent"] }
    : { stored: ["firewall-offline-cmd"] };
  if (isWanted) await warnOfDeniedPort(host, rule, sets.stored);
  const steps: Step[] = [];
  for (const [set, program] of Object.entries(sets)) {
    const command = (
      verb: string,
    ) => [...program, ...zone ? [`--zone=${zone}`] : [], `--${verb}-${what}`];
    const exit = await runUnchecked(host, command("query"));
    if (!/^(?:yes|no)$/m.test(exit.stdout)) {
      throw failure("program_failed", describeExit(program[0], exit));
    }
    if ((exit.code === 0) === isWanted) continue;
    steps.push(
      programStep(
        host,
        `${isWanted ? "add" : "remove"} the rule: ${titleOf(rule)} (${set})`,
        command(isWanted ? "add" : "remove"),
      ),
    );
  }
  return steps;
}

function getBackend(): "ufw" | "firewalld" {
  if (findProgram("ufw")) return "ufw";
  if (findProgram("firewall-cmd")) return "firewalld";
  throw missing("no_backend", "Cannot find a firewall: install ufw or firewalld first");
}

async function planRule(given: Rule, isWanted: boolean, host: Host): Promise<Plan> {
  const { port, last_port = port, proto, action, source } = given;
  if (last_port < port) {
    throw failure(
      "invalid_params",
      `Parameter "last_port" must be at least ${port}: got ${last_port}`,
    );
  }
  const rule = {
    ...given,
    source: source && networkOf(source),
    last_port: last_port > port ? last_port : undefined,
  };
  const backend = getBackend();
  return {
    subject: `rule for ${describePackets(rule)}`,
    steps: await (backend === "ufw" ? ufwSteps : firewalldSteps)(rule, isWanted, host),
    result: { backend, port, proto, action },
  };
}

export const firewallModule: Module<"firewall"> = {
  "core.firewall.present": (rule, host) => planRule(rule, true, host),
  "core.firewall.absent": (rule, host) => planRule(rule, false, host),
  async "core.firewall.enabled"({ ssh_ports }, host) {
    const backend = getBackend();
    if (backend !== "ufw") {
      throw failure("no_backend", "This host has firewalld: turn it on with core.service.running");
    }
    return {
      subject: "firewall",
      steps: await ufwEnableSteps(host, ssh_ports),
      result: { backend },
    };
  },
};
