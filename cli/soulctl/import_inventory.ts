// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `soulctl souls import`: registers the hosts of an Ansible inventory in a Keeper, and
 * updates the hosts that differ from it.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import { redactTree } from "../../lib/base/redact_tree.ts";
import type { ValueMap } from "../../lib/lang/template/values.ts";
import { LEFT_OUT_TRAIT } from "../../soulstack/destiny/modules/ansible_inventory.ts";
import { fitsJson, toJson } from "../../soulstack/destiny/value.ts";
import {
  covensOf,
  isSetting,
  MAX_TRAIT_LENGTH,
  settingsOf,
  traitsOf,
  type Warn,
} from "../../soulstack/hosts/host_settings.ts";
import { invalid, type InventoryHost } from "../../soulstack/hosts/inventory.ts";
import { selectHosts } from "../../soulstack/hosts/limit.ts";
import { readInventory } from "../soul/inventory_files.ts";
import { asUsage, warnOnce } from "../soul/targets.ts";
import type { Fields, KeeperClient } from "./client.ts";

export interface ImportOptions {
  readonly inventory: readonly string[];
  readonly host?: readonly string[];
  readonly ssh_provider?: string;
  readonly dry_run?: true;
}

/** A host as the Keeper's API shows it. */
interface Soul {
  readonly sid: string;
  readonly covens: readonly string[];
  readonly traits: Fields;
  readonly ssh_target: Fields | null;
}

/** Traits are not secret, and the Keeper limits their size. */
function storable(traits: ValueMap, warn: Warn): Fields {
  const shown = redactTree(toJson(traits), { text: (text) => text, names: /pass$|pwd$/ }) as Fields;
  return Object.fromEntries(
    Object.entries(traits).flatMap(([key, value]) => {
      const json = toJson(value);
      if (json === null || !fitsJson(value) || JSON.stringify(json).length > MAX_TRAIT_LENGTH) {
        warn(
          `The variable "${key}" is left out: a trait is a JSON value other than null, of at most ${MAX_TRAIT_LENGTH} characters`,
        );
      } else if (!/^[\w.-]{1,63}$/.test(key)) {
        warn(`The variable "${key}" is left out: a trait's name has letters, digits and "._-"`);
      } else if (JSON.stringify(shown[key]) !== JSON.stringify(json)) {
        warn(`The variable "${key}" is left out because it looks like a secret: store it in Vault`);
      } else return [[key, json]];
      return [];
    }),
  );
}

/** Names what is not stored, so that a role does not use its own default instead. */
function withLeftOut(traits: Fields, { vars, written }: InventoryHost): Fields {
  const names = Object.keys(vars).filter((key) => !isSetting(key) && !Object.hasOwn(traits, key));
  const all = [...names, ...written?.unreadFiles.map((file) => `file ${file}`) ?? []];
  return all.length > 0 ? { ...traits, [LEFT_OUT_TRAIT]: all } : traits;
}

/** Returns the desired hosts, and all covens that the inventory has a group for. */
function readSouls({ inventory, host, ssh_provider }: ImportOptions): [Soul[], Set<string>] {
  const warn = warnOnce();
  const { hosts, groups } = readInventory(inventory, warn);
  const [covens, souls] = [covensOf(groups, warn), new Map<string, Soul>()];
  for (const each of host ? selectHosts(hosts, host, groups) : hosts) {
    const [own, sid] = [settingsOf(each, warn), each.name.toLowerCase().replace(/\.$/, "")];
    if (souls.has(sid)) {
      throw invalid(`Two hosts of the inventory have the ID "${sid}": rename one`);
    }
    if (own.isLocal) {
      warn(`The host "${each.name}" is left out, because its connection is local`);
      continue;
    }
    if (own.keyFile && !ssh_provider) {
      warn("SSH keys are not imported: name an identity of the Keeper with --ssh-provider");
    }
    if (own.sudoPassword) warn("sudo passwords are not imported: the Keeper needs NOPASSWD");
    souls.set(sid, {
      sid,
      covens: each.groups.flatMap((group) => covens.get(group) ?? []),
      traits: withLeftOut(storable(traitsOf(each, warn), warn), each),
      ssh_target: {
        ssh_host: own.host === each.name ? undefined : own.host,
        ssh_port: own.port,
        ssh_user: own.user,
        ssh_jump: own.jump,
        sudo: own.sudo,
        sudo_user: own.sudoUser,
        soul_path: own.soulPath,
        ssh_provider,
      },
    });
  }
  return [[...souls.values()], new Set(covens.values())];
}

/** Returns the fields that are set in `desired` and differ in `current`, if there are any. */
function differing(desired: Fields | null, current: Fields | null = {}): Fields | undefined {
  const entries = Object.entries(desired ?? {})
    .filter(([key, value]) => value !== undefined && !isDeepStrictEqual(current?.[key], value));
  return entries.length > 0 ? Object.fromEntries(entries) : undefined;
}

type Request = readonly [change: string, route: string, fields: Fields];

function requestsFor(desired: Soul, current: Soul | undefined, managed: Set<string>): Request[] {
  const [{ sid, covens }, requests] = [desired, [] as Request[]];
  const selector = { sids: [sid] };
  if (current === undefined) {
    requests.push(["", "POST /souls", { sid, transport: "ssh", covens, traits: desired.traits }]);
  } else {
    const [before, after] = [new Set(current.covens), new Set(covens)];
    const removed = before.intersection(managed).difference(after);
    for (
      const [mode, sign, set] of [["append", "+", after.difference(before)], [
        "remove",
        "-",
        removed,
      ]] as const
    ) {
      if (set.size === 0) continue;
      const labels = [...set];
      const change = labels.map((label) => sign + label).join(" ");
      requests.push([change, "POST /souls/coven", { mode, labels, selector }]);
    }
    const cleared = current.traits[LEFT_OUT_TRAIT] === undefined ? {} : { [LEFT_OUT_TRAIT]: [] };
    const traits = differing({ ...cleared, ...desired.traits }, current.traits);
    if (traits) {
      const change = Object.keys(traits).join(" ");
      requests.push([change, "POST /souls/traits", { mode: "merge", traits, selector }]);
    }
  }
  const target = differing(desired.ssh_target, current?.ssh_target);
  if (target) {
    const change = current ? Object.keys(target).join(" ") : "";
    requests.push([change, "PUT /souls/{sid}/ssh-target", { sid, ...target }]);
  }
  return requests;
}

/** Imports the hosts, and returns the result for each. */
export async function importInventory(
  client: KeeperClient,
  options: ImportOptions,
): Promise<Fields> {
  const [souls, managed] = asUsage(() => readSouls(options));
  const { items: known } = await client.list("GET /souls");
  const registered = new Map(known.map((soul) => [soul.sid, soul as unknown as Soul]));
  const items = [];
  for (const soul of souls) {
    const current = registered.get(soul.sid);
    const requests = requestsFor(soul, current, managed);
    for (const [, route, fields] of options.dry_run ? [] : requests) {
      await client.ask(route, fields).catch((cause) => {
        throw new CodedError(
          codeOf(cause) ?? "unknown",
          `Cannot import "${soul.sid}" (${items.length} earlier hosts are imported; the import can be repeated)`,
          { cause },
        );
      });
    }
    const verb = current === undefined ? "create" : "update";
    items.push({
      sid: soul.sid,
      result: requests.length === 0 ? "unchanged" : options.dry_run ? `would ${verb}` : `${verb}d`,
      changes: requests.flatMap(([change]) => change || []),
    });
  }
  return { items };
}
