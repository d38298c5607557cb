// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A common interface for managing services with systemd, OpenRC and System V init scripts.
 *
 * @module
 */

import { failure } from "../host/failure.ts";
import { type Host, runChecked, runUnchecked } from "../host/host.ts";
import { findProgram } from "../host/programs.ts";
import { processOf, showUnit } from "./systemd_process.ts";
import type { UnitProcess } from "./unit_stability.ts";

export interface Unit {
  /** `changing` means starting, stopping or crashed. */
  readonly activity: "running" | "stopped" | "changing";
  /**
   * `fixed` means that the unit cannot be enabled or disabled: other units start it. `partial`
   * means that only some of the units that it names with `Also=` are enabled.
   */
  readonly boot: "enabled" | "disabled" | "partial" | "fixed" | "masked";
  /** The path of the unit file or init script. */
  readonly path: string;
  /** Only systemd reports it. */
  readonly process?: UnitProcess;
  /** The sockets and timers that can start the unit. */
  readonly triggers?: readonly string[];
}

export type Verb =
  | "start"
  | "stop"
  | "restart"
  | "reload"
  | "enable"
  | "disable"
  | "mask"
  | "unmask";

export interface InitSystem {
  /** Looks a service up. `reload` is the task's `daemon_reload` parameter. */
  find(name: string, reload: string): Promise<Unit | undefined>;
  commands(verb: Verb, name: string): string[][];
}

const ACTIVITIES: Readonly<Record<string, Unit["activity"]>> = {
  active: "running",
  reloading: "running",
  inactive: "stopped",
  failed: "stopped",
};
const BOOTS: Readonly<Record<string, Unit["boot"]>> = {
  enabled: "enabled",
  masked: "masked",
  "masked-runtime": "masked",
  static: "fixed",
  generated: "fixed",
  transient: "fixed",
};

function systemd(host: Host): InitSystem {
  const systemctl = ["systemctl", "--no-ask-password"];
  // systemctl enables a unit only by its real name, not by an alias such as sshd.
  const ids = new Map<string, string>();
  // Unlike `show`, `is-enabled` reads the files on disk and supports System V scripts.
  const readBoot = async (id: string) =>
    (await runUnchecked(host, [...systemctl, "is-enabled", "--", id])).stdout.trim();
  /** Enabling a unit whose [Install] section has only `Also=` enables the units named there. */
  const readIndirectBoot = async (id: string): Promise<Unit["boot"]> => {
    const text = await runChecked(host, [...systemctl, "cat", "--", id]);
    const instance = /@(.*)\.\w+$/.exec(id)?.[1] ?? "";
    const others = (text.match(/(?<=^[ \t]*Also[ \t]*=).*/gm) ?? [])
      .flatMap((line) => line.replaceAll("%i", instance).match(/\S+/g) ?? []);
    const boots = await Array.fromAsync(others, readBoot);
    if (!boots.includes("enabled")) return boots.includes("disabled") ? "disabled" : "fixed";
    return boots.includes("disabled") ? "partial" : "enabled";
  };
  return {
    async find(name, reload) {
      const field = await showUnit(host, name);
      const isUnknown = field("LoadState") === "not-found";
      const isStale = field("NeedDaemonReload") === "yes" || isUnknown && Deno.uid() === 0;
      if (!host.isDryRun && (reload === "always" || reload === "auto" && isStale)) {
        await runChecked(host, [...systemctl, "daemon-reload"]);
        return await this.find(name, "never");
      }
      const activity = ACTIVITIES[field("ActiveState")] ?? "changing";
      const boot = await readBoot(field("Id"));
      if (isUnknown && activity === "stopped" && ["", "not-found"].includes(boot)) return undefined;
      ids.set(name, field("Id"));
      return {
        activity,
        boot: boot === "indirect" ? await readIndirectBoot(field("Id")) : BOOTS[boot] ?? "disabled",
        path: field("FragmentPath"),
        process: processOf(field),
        triggers: field("TriggeredBy").match(/\S+/g) ?? [],
      };
    },
    commands: (verb, name) =>
      (verb === "unmask" ? [[verb], [verb, "--runtime"]] : [[verb]]).map((
        words,
      ) => [...systemctl, ...words, "--", ids.get(name) ?? name]),
  };
}

/** The status of a service that OpenRC has started and whose process is gone. */
const OPENRC_CRASHED = 32;

async function findScript(
  host: Host,
  program: string,
  name: string,
  isEnabled: boolean,
): Promise<Unit | undefined> {
  const path = `/etc/init.d/${name}`;
  if (!findProgram(path)) return undefined;
  const { code } = await runUnchecked(host, [program, name, "status"]);
  return {
    activity: code === 0
      ? "running"
      : program === "rc-service" && code === OPENRC_CRASHED
      ? "changing"
      : "stopped",
    boot: isEnabled ? "enabled" : "disabled",
    path,
  };
}

function openrc(host: Host): InitSystem {
  // rc-update fails to remove a service from a runlevel that it is not in, so track its runlevels.
  let runlevels: string[] = [];
  let isCrashed = false;
  return {
    async find(name) {
      const rows = (await runChecked(host, ["rc-update", "show"])).split("\n").map((line) =>
        line.trim().split(/[\s|]+/)
      );
      runlevels = rows.find(([first]) => first === name)?.slice(1) ?? [];
      const unit = await findScript(host, "rc-service", name, runlevels.length > 0);
      isCrashed = unit?.activity === "changing";
      return unit;
    },
    commands(verb, name) {
      // OpenRC takes a crashed service for started, and would ignore "start".
      if (verb === "start" && isCrashed) return [["rc-service", name, "restart"]];
      if (verb === "enable") return [["rc-update", "add", name, "default"]];
      return [
        verb === "disable" ? ["rc-update", "del", name, ...runlevels] : ["rc-service", name, verb],
      ];
    },
  };
}

function sysv(host: Host): InitSystem {
  return {
    find(name) {
      const links = [..."S2345"].flatMap((level) => host.files.list(`/etc/rc${level}.d`));
      return findScript(
        host,
        "service",
        name,
        links.some((link) => link.startsWith("S") && link.slice(3) === name),
      );
    },
    commands(verb, name) {
      if (verb !== "enable" && verb !== "disable") return [["service", name, verb]];
      if (findProgram("update-rc.d")) {
        return [["update-rc.d", name, "defaults"], ["update-rc.d", name, verb]];
      }
      return [["chkconfig", name, verb === "enable" ? "on" : "off"]];
    },
  };
}

/** Returns the init system that the host facts report. */
export function getInitSystem(host: Host): InitSystem {
  const open = { systemd, openrc, sysv }[host.os.initSystem];
  if (open) return open(host);
  throw failure(
    "no_backend",
    "Cannot manage services: this host does not run systemd, OpenRC or System V init",
  );
}
