// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Prepares a run for one or many hosts: resolves secrets, validates the input, and builds the
 * variables for expressions. Templates are rendered later, in `render.ts`.
 *
 * @module
 */

import { isList, type Value, type ValueMap } from "../../../lib/lang/template/values.ts";
import { type Cells, renderCell } from "../expression/cell.ts";
import { EmptyValues } from "../expression/empty_values.ts";
import { evaluateCondition, placeOf } from "../expression/expression.ts";
import { redactCell } from "../expression/redact_cell.ts";
import { type Binding, bindSecret, extend, lazyMap, type Scope } from "../expression/scope.ts";
import { Findings, sourceError, type SourcePosition } from "../finding.ts";
import { checkInput, type OnReference } from "../input/check.ts";
import { redactInput } from "../input/redact_input.ts";
import { CONVERGE } from "../input/stored.ts";
import type { Circumstances } from "../modules/ansible_differences.ts";
import type { Decrypt, RoleInventory } from "../modules/ansible_inventory.ts";
import { partAt, type Path, redactPaths, secretsAt } from "../redaction.ts";
import { type Secrets, VAULT_PREFIX } from "../secrets.ts";
import type { ServiceDefinition } from "../source/definition.ts";
import type { Scenario } from "../source/scenario.ts";
import type { Destiny, Unit } from "../source/task.ts";
import { hasReference, type Reference, replaceReferenced } from "../input/references.ts";
import { fieldOf, mapOf, mergeDeeply, showValue, textsOf } from "../value.ts";
import { withEarlierRules } from "./earlier_rules.ts";
import { mergeEssence } from "./essence.ts";
import { type Entry, mayChangeHosts, type Outline, outlineOf } from "./outline.ts";
import { KEEPER } from "./results.ts";
import { selectTasks, type TagSelection } from "./tags.ts";
import type { OpenEntries } from "./journal_entry.ts";

/** A host from the registry, with the facts that it reported. */
export interface Member {
  readonly sid: string;
  readonly covens: readonly string[];
  readonly role: string;
  readonly traits: ValueMap;
  readonly facts: ValueMap;
  /** How the run reaches the host, by default over SSH. A role sees `variables` as its own. */
  readonly connection?: {
    readonly kind: Circumstances["connection"];
    readonly variables?: ValueMap;
  };
}

function connectionOf(sshTarget: Value): NonNullable<Member["connection"]> {
  if (sshTarget === null) return { kind: "agent" };
  const variables = ["host", "port", "user"]
    .map((key) => [`ansible_${key}`, fieldOf(sshTarget, `ssh_${key}`)])
    .filter(([, value]) => value);
  return { kind: "ssh", variables: Object.fromEntries(variables) };
}

/** Parses a stored or transmitted list of members. */
export function membersOf(list: Value): Member[] {
  return (isList(list) ? list : []).map(mapOf).map((
    { sid, covens = [], role = "", traits, facts, ssh_target = null },
  ) => ({
    sid: String(sid),
    covens: textsOf(covens),
    role: String(role),
    traits: mapOf(traits),
    facts: mapOf(facts),
    connection: connectionOf(ssh_target),
  }));
}

/** A scenario to run on one incarnation of its service. */
export interface Operation {
  readonly service: ServiceDefinition;
  readonly scenario: Scenario;
  readonly incarnation: { readonly name: string; readonly ref: string; readonly spec: ValueMap };
  readonly state: ValueMap;
  /** The values of the state that came from a `vault:` reference. */
  readonly references?: readonly Reference[] | undefined;
  /** The parts of the state that earlier runs have computed from secrets. */
  readonly secretPaths?: readonly Path[] | undefined;
}

/** The specification of a run: all of its inputs except the hosts' replies. */
export interface RunSpec {
  readonly what: Operation | Destiny;
  readonly input: ValueMap;
  readonly hosts: readonly Member[];
  readonly secrets: Secrets;
  readonly nowMs: number;
  readonly isDry: boolean;
  /** If set, a failure on one host does not stop the other hosts. */
  readonly areHostsApart?: boolean;
  readonly onReference?: OnReference;
  readonly tolerate?: Scope["tolerate"];
  readonly tags?: TagSelection | undefined;
  /** The SIDs of the hosts that get no tasks. They stay in `soulprint.hosts`. */
  readonly omitted?: readonly string[];
  /**
   * Completes the run on `size` hosts at a time, and ends it after the batch in which more than
   * `maxFailures` hosts in total have failed.
   */
  readonly batches?: { readonly size: number; readonly maxFailures: number } | undefined;
  /** The inventory of Ansible roles. By default it is made from the covens and traits of `hosts`. */
  readonly inventory?: RoleInventory | undefined;
  /** Opens the Ansible Vault texts in the files of roles. */
  readonly decrypt?: Decrypt | undefined;
  /** The work that earlier runs did not finish. */
  readonly journal?: OpenEntries;
  /** The entries that the operator closes without their work: IDs, SIDs or `all`. */
  readonly closes?: readonly string[] | undefined;
  /** Replays a run that 0.3.0 or earlier began, whose steps do not end where the hosts change. */
  readonly isUnordered?: boolean;
  /** Replays a run that 0.6.0 or earlier began, with the defaults of that release. */
  readonly hasEarlierRules?: boolean;
}

/** A run whose input passed validation. */
export interface Plan extends
  Outline,
  Pick<
    RunSpec,
    "what" | "secrets" | "isDry" | "isUnordered" | "batches" | "inventory" | "decrypt"
  > {
  /** All hosts, including those that are left out, sorted. */
  readonly members: readonly Member[];
  /** The SIDs of the hosts that get tasks, sorted. */
  readonly sids: readonly string[];
  /** The tasks that their tags exclude from the run. */
  readonly deselected: ReadonlySet<Entry>;
  /** Whether the run leaves out tasks or hosts. A partial run does not change the state. */
  readonly isPartial: boolean;
  /** Returns the variables of top-level tasks on a host, without the registers. */
  readonly scopeOf: (sid: string) => Scope;
}

/** Returns the position of findings about a whole run. */
export function placeOfUnit(what: RunSpec["what"]): SourcePosition {
  return "scenario" in what ? what.scenario.place : what.place;
}

/** Returns the validated input. @throws SourceError with every violation. */
export function acceptInput(order: RunSpec): ValueMap {
  const { what, secrets, nowMs, onReference, tolerate } = order;
  const unit = "scenario" in what ? what.scenario : what;
  const bare = { values: {}, secrets, nowMs, tolerate };
  const input = checkInput(unit.input, order.input, {
    scope: bare,
    place: unit.place,
    origin: "operator",
    onReference,
    isStored: (path, text) => "scenario" in what && hasReference(what.references ?? [], path, text),
  });
  const findings = new Findings();
  for (const { that, message } of "scenario" in what ? what.scenario.validate : []) {
    if (findings.attempt(() => evaluateCondition(that, extend(bare, { input }))) === false) {
      findings.error(placeOf(that), "validate_failed", message);
    }
  }
  findings.throwErrors();
  return input;
}

/** `converge` reads the references of the state again. Those in its own fields come as input. */
function withCurrentSecrets(what: Operation, secrets: Secrets): Operation {
  const { scenario, state: value, references: all = [] } = what;
  if (scenario.name !== CONVERGE || all.length === 0) return what;
  const references = all.filter(({ path }) => !scenario.input.has(String(path[0])));
  const read = (text: string) => secrets.resolve(text.slice(VAULT_PREFIX.length), scenario.place);
  return { ...what, state: replaceReferenced({ value, references }, read) };
}

/** Validates the input and builds the plan. @throws SourceError */
export function makePlan(order: RunSpec): Plan {
  const { secrets, nowMs, isDry, isUnordered = false } = order;
  const what = "scenario" in order.what ? withCurrentSecrets(order.what, secrets) : order.what;
  const unit = "scenario" in what ? what.scenario : what;
  const [bare, input] = [
    {
      values: {},
      secrets,
      nowMs,
      tolerate: order.tolerate,
      ...confinementOf(order),
      emptyValues: new EmptyValues(),
    },
    acceptInput(order),
  ];
  if ("scenario" in what) secrets.hideDerived(secretsAt(what.state, what.secretPaths ?? []));
  const boundInput = bindSecret(input, () => redactRunInput(order, input));
  const members = order.hosts.toSorted((a, b) => a.sid < b.sid ? -1 : 1);
  const hosts = members.map(({ facts, connection: _, ...registered }) => ({
    ...facts,
    ...registered,
  }));
  const scopeFor = (member: Member | undefined, soulprint: ValueMap): Scope => {
    const scope = withFileVars(unit, extend(bare, { input: boundInput, soulprint }));
    return "scenario" in what ? withIncarnation(what, member, hosts.length, scope) : scope;
  };
  // Values that are computed once per run get no `soulprint.self` and use the first host's essence.
  const omitted = new Set(order.omitted);
  const at = members.findIndex(({ sid }) => !omitted.has(sid));
  const ofFirst = scopeFor(members[at], { self: hosts[at] ?? {}, hosts });
  const ofRun = withFileVars(unit, extend(ofFirst, { soulprint: { hosts } }));
  const compute = "scenario" in what ? computeOf(what.scenario, ofRun) : {};
  const scopes = new Map(
    members.map((
      member,
      index,
    ) => [member.sid, scopeFor(member, { self: hosts[index] ?? {}, hosts })]),
  );
  const outline = outlineOf(order.hasEarlierRules ? withEarlierRules(unit.tasks) : unit.tasks);
  const selection = selectTasks(outline.leaves, order.tags, unit.place);
  if (!("scenario" in what)) checkStandalone(outline);
  const first = outline.leaves.find((entry) => !entry.isOnKeeper || mayChangeHosts(entry));
  if (members.length === 0 && first?.isOnKeeper === false) {
    throw sourceError(
      unit.place,
      "no_hosts",
      "The run has tasks for hosts, but no hosts: add a host to the incarnation",
    );
  }
  const scopeOf = (sid: string) =>
    extend(sid === KEEPER ? ofRun : scopes.get(sid) ?? ofRun, { compute });
  const sids = [...scopes.keys()].filter((sid) => !omitted.has(sid));
  const isPartial = selection.isPartial || sids.length < scopes.size;
  return {
    ...outline,
    ...selection,
    isPartial,
    isUnordered,
    batches: order.batches,
    inventory: order.inventory,
    decrypt: order.decrypt,
    what,
    secrets,
    isDry,
    members,
    sids,
    scopeOf,
  };
}

/** An input field that has the value of a secret state field may have been taken from there. */
function redactRunInput({ what, input: given }: RunSpec, input: ValueMap): ValueMap {
  if (!("scenario" in what)) return redactInput(what.input, input, given);
  const { scenario, state, secretPaths = [] } = what;
  const isStored = (path: Path) =>
    showValue(partAt(given, path)) === showValue(partAt(state, path));
  const redacted = mapOf(redactPaths(given, secretPaths.filter(isStored)));
  return redactInput(scenario.input, input, given, redacted);
}

/** Any scenario may have stored the input of the incarnation. */
function redactSpec({ service, incarnation: { spec } }: Operation): ValueMap {
  if (spec["input"] === undefined) return spec;
  const given = mapOf(spec["input"]);
  const input = service.scenarios.values()
    .reduce((sofar, { input }) => redactInput(input, given, given, sofar), given);
  return { ...spec, input };
}

/** Returns the paths of a manifest's `vault_scope` for one incarnation. */
export function resolveVaultScope(paths: readonly string[], incarnation: string): string[] {
  return paths.map((path) => path.replaceAll("{incarnation}", () => incarnation));
}

/** Returns what `vault()` may read if the input chooses the path. A push has no incarnation. */
function confinementOf(
  { what, hasEarlierRules }: RunSpec,
): Pick<Scope, "vaultScope" | "incarnationFolders"> {
  const { name, vaultScope } = "scenario" in what ? what.service : what;
  const folders = [`secret/${name}/`, `secret/services/${name}/`];
  const whole = folders.map((folder) => `${folder}*`);
  if (!("scenario" in what)) return { vaultScope: vaultScope ?? whole };
  const own = folders.flatMap((folder) => [`${folder}{incarnation}`, `${folder}{incarnation}/*`]);
  return {
    vaultScope: resolveVaultScope(
      vaultScope ?? (hasEarlierRules ? whole : own),
      what.incarnation.name,
    ),
    incarnationFolders: hasEarlierRules ? [] : folders,
  };
}

function checkStandalone({ leaves }: Outline): void {
  const task = leaves.find(({ isOnKeeper }) => isOnKeeper)?.task;
  if (task === undefined) return;
  throw sourceError(
    task.node.place,
    "keeper_required",
    'A task with "on: keeper" needs an incarnation: apply this destiny from a scenario',
  );
}

function computeOf({ compute }: Scenario, scope: Scope): Binding {
  const [made, redacted] = [new Map<string, Value>(), new Map<string, Value>()];
  const sofar = lazyMap(
    () => made.keys(),
    (name, isRedacted) => (isRedacted ? redacted : made).get(name),
  );
  const inner = extend(scope, { compute: sofar });
  for (const [name, cell] of compute) {
    const value = renderCell(cell, inner);
    redacted.set(name, redactCell(cell, inner, value));
    made.set(name, value);
  }
  return sofar;
}

function withIncarnation(
  operation: Operation,
  member: Member | undefined,
  count: number,
  outer: Scope,
): Scope {
  const { service, incarnation: { name, ref, spec }, state, secretPaths = [] } = operation;
  const incarnation = {
    name,
    service: service.name,
    service_version: ref,
    spec,
    state,
    host_count: BigInt(count),
  };
  const redactState = () => redactPaths(state, secretPaths);
  const scope = extend(outer, {
    state: bindSecret(state, redactState),
    incarnation: bindSecret(
      incarnation,
      () => ({ ...incarnation, spec: redactSpec(operation), state: redactState() }),
    ),
  });
  const host = {
    sid: "",
    covens: [],
    ...member,
    family: String(fieldOf(fieldOf(member?.facts, "os"), "family")),
  };
  let essence: { value: ValueMap; redacted: ValueMap } | undefined;
  const mergeAll = () => {
    const [{ merged, redacted }, own] = [
      mergeEssence(service.essence, host, scope),
      mapOf(spec["essence"]),
    ];
    return { value: mergeDeeply(merged, own), redacted: mergeDeeply(redacted, own) };
  };
  return extend(scope, {
    essence: (_, isRedacted) => (essence ??= mergeAll())[isRedacted ? "redacted" : "value"],
  });
}

/** Creates a map whose values are rendered on first access. */
export function lazyCells(cells: Cells, scopeOf: () => Scope): ReturnType<typeof lazyMap> {
  const [made, redacted] = [new Map<string, Value>(), new Map<string, Value>()];
  return lazyMap(() => cells.keys(), (name, isRedacted) => {
    const cell = cells.get(name);
    if (cell === undefined) return undefined;
    if (!made.has(name)) made.set(name, renderCell(cell, scopeOf()));
    if (isRedacted && !redacted.has(name)) {
      redacted.set(name, redactCell(cell, scopeOf(), made.get(name) ?? null));
    }
    return (isRedacted ? redacted : made).get(name);
  });
}

/** Adds the variables from the `vars.yml` of a scenario or destiny to a scope. */
export function withFileVars({ vars }: Unit, outer: Scope): Scope {
  const values = lazyCells(vars, () => scope);
  const fileVar = (name: string, isRedacted?: boolean) => fieldOf(values([name], isRedacted), name);
  const scope: Scope = { ...extend(outer, { vars: values }), fileVar };
  return scope;
}
