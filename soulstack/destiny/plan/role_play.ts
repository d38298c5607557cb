// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds the play in which one host runs a role, and refuses the role if its files show that the
 * result would differ from that of `ansible-playbook`.
 *
 * @module
 */

import type { ValueMap } from "../../../lib/lang/template/values.ts";
import { Findings, type SourcePosition } from "../finding.ts";
import {
  ADDRESS_VARIABLES,
  type Circumstances,
  findDifference,
  stagesFiles,
} from "../modules/ansible_differences.ts";
import {
  type InventoryVariables,
  type RoleInventory,
  VAULT_ADVICE,
} from "../modules/ansible_inventory.ts";
import type { RolePlay } from "../modules/ansible_role.ts";
import { ROLE_DIFFERS } from "../source/ansible_calls.ts";
import type { PackedRole } from "../source/role_bundle.ts";
import { mapOf, showValue, textsOf } from "../value.ts";
import { chainOf, type Entry, runsOnce } from "./outline.ts";
import type { Plan } from "./plan.ts";
import { decryptFile, placeOfVault, selectFiles } from "./role_files.ts";
import {
  inventoryOf,
  listOpenAddressVariables,
  type Selection,
  selectOther,
  selectOwn,
  toVariablesFile,
} from "./role_inventory.ts";
import { serialOf } from "./serial.ts";
import { View } from "./view.ts";

/** A task in a run, and the host that executes it. */
export interface Placement {
  readonly plan: Plan;
  readonly entry: Entry;
  readonly sid: string;
}

/** Shorter values of an encrypted file would mask parts of unrelated text. */
const MIN_MASKED_LENGTH = 4;
const NO_VARIABLES: InventoryVariables = { variables: new Map(), unreadFiles: [] };
const NO_LOGIN = 'an agent has no SSH login: give it in "vars", or as a trait';

/** What all hosts of a task have in common. */
interface Common {
  readonly inventory: RoleInventory;
  readonly names: ReadonlySet<string>;
  /** The variables of other hosts that are sent unasked. */
  readonly open: readonly string[];
  readonly playHosts: readonly string[];
  readonly others: Map<string, ReadonlyMap<string, Selection & { readonly file: string }>>;
}

const commons = new WeakMap<Plan, Map<Entry, Common>>();

function commonOf({ plan, entry }: Placement): Common {
  const byEntry = commons.get(plan) ?? new Map<Entry, Common>();
  commons.set(plan, byEntry);
  const known = byEntry.get(entry);
  if (known) return known;
  const [inventory, view] = [plan.inventory ?? inventoryOf(plan.members), new View(plan)];
  const common = {
    inventory,
    names: new Set(inventory.hosts.values().flatMap(({ variables }) => variables.keys())),
    open: listOpenAddressVariables(inventory),
    playHosts: plan.sids.filter((sid) => view.mayBeFor(entry, sid)),
    others: new Map(),
  };
  byEntry.set(entry, common);
  return common;
}

function selectOthers(
  { inventory, open, others }: Common,
  asked: readonly string[],
  stops: boolean,
) {
  const key = String([stops, ...asked]);
  const selected = others.get(key) ?? new Map(
    inventory.hosts.entries().map(([name, host]) => {
      const selection = selectOther(host, [...open, ...asked]);
      return [name, { ...selection, file: toVariablesFile(selection, stops) }];
    }),
  );
  others.set(key, selected);
  return selected;
}

function listEarlierRoles({ plan: { leaves }, entry }: Placement): PackedRole[] {
  return leaves.slice(0, leaves.indexOf(entry)).flatMap(({ task: { action } }) => {
    if (action.kind !== "module") return [];
    const name = action.params.get("name");
    return name?.kind === "constant" && action.findRole?.(name.node.written) || [];
  });
}

function batchSizeOf({ plan, entry }: Placement, playSize: number): number {
  const pacer = chainOf(entry).find(({ task }) => task.serial);
  const size = Math.min(playSize, plan.batches?.size ?? playSize);
  return pacer ? Math.min(size, serialOf(pacer, plan, size)) : size;
}

class PlayBuilder {
  readonly findings = new Findings();
  hasSecret = false;
  readonly #common: Common;
  readonly #own: InventoryVariables;
  readonly #vars: ValueMap;
  readonly #asked: readonly string[];
  readonly #accepted: readonly string[];

  constructor(readonly role: PackedRole, given: ValueMap, readonly at: Placement) {
    this.#common = commonOf(at);
    this.#own = this.#common.inventory.hosts.get(at.sid) ?? NO_VARIABLES;
    this.#vars = mapOf(given["vars"]);
    this.#asked = textsOf(given["hostvars"] ?? null);
    this.#accepted = textsOf(given["accept_differences"] ?? null);
  }

  build(): RolePlay {
    const { role, at: { sid, entry } } = this;
    const { words } = role.uses;
    const stops = !this.#accepted.includes("missing_variables");
    const isNamed = (name: string) =>
      words.has(name) && !Object.hasOwn(this.#vars, name) || this.#asked.includes(name);
    const own = selectOwn(this.#own, isNamed, !role.isFullyRead);
    const missing = new Map([...own.missing, ...this.#listUndefined()]);
    const others = new Map(selectOthers(this.#common, this.#asked, stops));
    others.delete(sid);
    for (const { sent } of [own, ...others.values()]) {
      for (const { secrets } of sent.values()) if (secrets) this.#hide(secrets);
    }
    const isAlone = entry.delegator !== undefined || runsOnce(entry);
    const playHosts = isAlone ? [sid] : this.#common.playHosts;
    const circumstances = this.#circumstancesOf(playHosts.length, missing, [...others.values()]);
    this.#refuseDifferences(circumstances, own.reached, others.size > 0);
    const values = [sid, showValue(this.#vars), ...own.reached.values().map((e) => e.toYaml())];
    const { encrypted, ...files } = selectFiles(role, values, sid, [...others.keys()]);
    const ownFile = toVariablesFile({ sent: own.sent, missing }, stops);
    const { hosts, groups, sourceFiles } = this.#common.inventory;
    const inventoryFile = sourceFiles?.get(sid);
    return {
      sid,
      hosts: [...hosts.keys()].map((name) => [name, others.get(name)?.file ?? ownFile]),
      groups,
      ...inventoryFile && { inventoryFile },
      playHosts,
      circumstances,
      ...files,
      decrypted: this.#decrypt([...role.encrypted, ...encrypted]),
    };
  }

  #hide(secrets: readonly string[]): void {
    this.hasSecret = true;
    this.at.plan.secrets.hide(secrets.filter(({ length }) => length >= MIN_MASKED_LENGTH));
  }

  #connection(): Circumstances["connection"] {
    return this.at.plan.members.find(({ sid }) => sid === this.at.sid)?.connection?.kind ?? "ssh";
  }

  /** Lists the variables that a playbook would have given the role, and this run does not. */
  #listUndefined(): [string, string][] {
    const { words, computed, declared } = this.role.uses;
    const isGiven = (name: string) =>
      Object.hasOwn(this.#vars, name) || this.#own.variables.has(name);
    const login = this.#connection() !== "agent" ? [] : ["port", "user"]
      .map((key) => [`ansible_${key}`, `ansible_ssh_${key}`]).filter((names) =>
        !names.some(isGiven)
      );
    const earlier = listEarlierRoles(this.at).flatMap((
      { uses },
    ) => [...uses.computed, ...uses.declared])
      .filter((name) =>
        words.has(name) && !computed.has(name) && !declared.has(name) && !isGiven(name)
      );
    const reason = 'an earlier role has set it: give it in "vars", or run both roles from one role';
    return [
      ...login.flat().map((name): [string, string] => [name, NO_LOGIN]),
      ...earlier.map((name): [string, string] => [name, reason]),
    ];
  }

  #circumstancesOf(
    playSize: number,
    missing: Selection["missing"],
    others: readonly Selection[],
  ): Circumstances {
    const { names, open, playHosts, inventory } = this.#common;
    const computed = [this.role, ...listEarlierRoles(this.at)].flatMap((
      { uses },
    ) => [...uses.computed]);
    // Where the inventory lacks the name of a fact or result, Ansible may still have a value.
    const isKnown = (name: string) =>
      !name.startsWith("ansible_") && !computed.includes(name) ||
      playHosts.every((sid) => inventory.hosts.get(sid)?.variables.has(name));
    return {
      connection: this.#connection(),
      playSize,
      batchSize: batchSizeOf(this.at, playSize),
      shared: this.#asked.filter((name) => names.has(name) && isKnown(name)),
      withheld: [...names].filter((name) => !this.#asked.includes(name) && !open.includes(name)),
      computed: [...new Set(computed)],
      missing: Object.fromEntries([
        ...others.flatMap((each) => [...each.missing]).filter(([name]) =>
          !name.startsWith("ansible_")
        ),
        ...missing,
      ]),
    };
  }

  #refuseDifferences(
    on: Circumstances,
    reached: InventoryVariables["variables"],
    hasOthers: boolean,
  ): void {
    const { role: { uses: { uses, words } }, at: { entry } } = this;
    const hasStaged = uses.some(({ use }) => stagesFiles(use));
    // The use of these variables cannot be noticed on the host, or is likely because a person set them.
    const names = [
      ...[...ADDRESS_VARIABLES, "ansible_play_batch", "play_hosts"].filter((e) => words.has(e)),
      ...reached.keys().filter((name) =>
        reached.get(name)?.fault && !Object.hasOwn(this.#vars, name)
      ),
    ];
    const certain = [
      ...uses.filter(({ use, isCertain }) => isCertain && (hasOthers || use.kind !== "hostvar")),
      ...names.map((name) => ({
        use: { kind: "variable", name } as const,
        place: words.get(name) ?? entry.task.node.place,
      })),
    ];
    for (const { use, place } of certain) {
      const message = findDifference(use, on, this.#accepted, hasStaged);
      if (message) this.findings.error(place, ROLE_DIFFERS, message);
    }
    const readsOthers = this.#asked.length > 0 ||
      uses.some(({ use }) =>
        use.kind === "hostvar" && !/^(?:ansible_|inventory_|group)/.test(use.name)
      );
    const read = readsOthers ? [...this.#common.inventory.hosts.values()] : [this.#own];
    for (const file of new Set(read.flatMap(({ unreadFiles }) => unreadFiles))) {
      this.#refuseEncrypted({ file, line: 1, column: 1 });
    }
  }

  #refuseEncrypted(place: SourcePosition): void {
    if (this.#accepted.includes("missing_variables")) return;
    const advice = `${VAULT_ADVICE} and add missing_variables to "accept_differences"`;
    this.findings.error(
      place,
      ROLE_DIFFERS,
      `The role may need what Ansible Vault has encrypted here: ${advice}`,
    );
  }

  #decrypt(files: PackedRole["encrypted"]): RolePlay["decrypted"] {
    const { role, at: { plan: { decrypt } } } = this;
    if (decrypt === undefined) {
      for (const file of role.encrypted) this.#refuseEncrypted(placeOfVault(role, file));
      return {};
    }
    const hide = (secret: string) => this.#hide([secret]);
    return Object.fromEntries(
      files.map((file) => [file.path, decryptFile(role, file, decrypt, hide)]),
    );
  }
}

/** @throws SourceError with each difference. */
export function buildPlay(
  role: PackedRole,
  given: ValueMap,
  at: Placement,
): { play: RolePlay; hasSecret: boolean } {
  const builder = new PlayBuilder(role, given, at);
  const play = builder.build();
  builder.findings.throwErrors();
  return { play, hasSecret: builder.hasSecret };
}
