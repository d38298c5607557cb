// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks the tasks that call a module or a role of Ansible. @module */

import type { Node } from "../document/node.ts";
import type { Cells } from "../expression/cell.ts";
import { Findings } from "../finding.ts";
import { memoize } from "../memoize.ts";
import { findModuleRefusal } from "../modules/ansible_actions.ts";
import { type Circumstances, findDifference, stagesFiles } from "../modules/ansible_differences.ts";
import { ROLE_NAME } from "../modules/ansible_states.ts";
import { mapOf, textsOf } from "../value.ts";
import type { TaskListContext } from "./task.ts";
import { type PackedRole, packRole } from "./role_bundle.ts";

/**
 * The code for an action plug-in that is used as a module. It is an error for `soul-lint` and for
 * a run that selects the task. For other runs it is a warning, so that they keep working.
 */
export const NEEDS_ACTION = "ansible_action_plugin";

export const ROLE_DIFFERS = "ansible_role_differs";

const MAX_CACHED_ROLES = 100;

export function checkModuleCall(params: Cells, findings: Findings): void {
  const [module, args] = [params.get("module"), params.get("args")];
  if (module?.kind !== "constant") return;
  const given = mapOf(args?.node.value);
  const mayBeRemote = args?.node.text !== undefined || String(given["remote_src"]).includes("${");
  const refusal = findModuleRefusal(
    module.node.written,
    mayBeRemote ? { remote_src: true } : given,
  );
  if (refusal) findings.warn(module.node.place, NEEDS_ACTION, refusal);
}

/** Refuses the values that Ansible's YAML 1.1 reads differently, since people copy them from there. */
function checkVariables(node: Node, findings: Findings): void {
  for (const each of [...node.items, ...node.entries.values()]) checkVariables(each, findings);
  const { value, written, place } = node;
  const refuse = (message: string) => findings.error(place, "module_param_invalid", message);
  if (typeof value === "bigint" && /^0\d/.test(written)) {
    refuse(`${written} would become a decimal number: put it in quotes`);
  }
  if (!/^(?:yes|no|on|off)$/i.test(written)) return;
  const isQuoted = node.placeAt(0).column !== place.column;
  if (!isQuoted) {
    refuse(
      `${written} is a string here, but a boolean in Ansible: write true or false, or put it in quotes`,
    );
  }
}

/** Warns of what a run on several hosts over SSH would refuse, once for each file and cause. */
function warnOfDifferences(
  { uses: { uses, computed } }: PackedRole,
  params: Cells,
  findings: Findings,
): void {
  const [accepted = [], shared = []] = ["accept_differences", "hostvars"]
    .map((key) => textsOf(params.get(key)?.node.value ?? null));
  const usual: Circumstances = {
    ...{ connection: "ssh", batchSize: Infinity, playSize: Infinity },
    ...{ shared, withheld: [], computed: [...computed], missing: {} },
  };
  const [hasStaged, said] = [uses.some(({ use }) => stagesFiles(use)), new Set<string>()];
  for (const { use, place } of uses.filter(({ isOff }) => !isOff)) {
    const message = findDifference(use, usual, accepted, hasStaged);
    if (message === undefined || said.has(place.file + message)) continue;
    said.add(place.file + message);
    findings.warn(place, ROLE_DIFFERS, message);
  }
}

/** Checks a call of a role, and returns a function that packs the role with the rendered name. */
export function readRoleCall(
  params: Cells,
  task: Node,
  { sources, templateFolders }: TaskListContext,
): (name: string) => PackedRole {
  const [name, vars] = [params.get("name"), params.get("vars")];
  if (vars) checkVariables(vars.node, sources.findings);
  for (const key of ["bundle", "play", "journal"]) {
    const place = params.get(key)?.node.keyPlace;
    const message = `Parameter "${key}" is set by the run: remove it`;
    if (place) sources.findings.error(place, "module_param_invalid", message);
  }
  const call = {
    place: (name?.node ?? task).place,
    runsMain: !params.has("tasks_from"),
    variables: vars?.node.text === undefined ? new Set(vars?.node.entries.keys()) : undefined,
  };
  const pack = (role: string, findings: Findings) =>
    packRole(sources, templateFolders, { ...call, name: role }, findings);
  const written = name?.kind === "constant" ? name.node.written : "";
  const packed = ROLE_NAME.fits(written) &&
    sources.findings.attempt(() => pack(written, sources.findings));
  if (packed) warnOfDifferences(packed, params, sources.findings);
  if (packed) return () => packed;
  return memoize(MAX_CACHED_ROLES, (role) => {
    const findings = new Findings();
    const result = pack(role, findings);
    findings.throwErrors();
    return result;
  });
}
