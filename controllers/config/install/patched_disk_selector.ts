// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Converts `machine.install.diskSelector` in config patches to a CEL expression.
 *
 * Talos prefers the selector to `machine.install.disk` and could pick a disk that the server rules
 * out. So the server resolves the selector, and the final configuration contains only the disk.
 *
 * @module
 */

import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { pick, pickEntries } from "../../../talos/config/validate/checks.ts";
import { parseConfigText } from "../../../talos/config/config_text.ts";
import { parseStrategicPatch, type StrategicPart } from "../../../talos/config/patch/patch.ts";
import { parseBytes } from "../../../talos/config/schema/scalars.ts";
import { MAIN_KIND } from "../../../talos/config/schema/schema.ts";

/** The fields of a selector that have a value. */
type Selector = Readonly<Record<string, string>>;

const PATH = "machine.install.diskSelector";

/** Fields that hold a pattern, with their names in expressions. */
const PATTERNS = {
  model: "model",
  serial: "serial",
  modalias: "modalias",
  uuid: "uuid",
  wwid: "wwid",
  busPath: "bus_path",
} as const;

const KINDS: Readonly<Record<string, string>> = {
  nvme: 'disk.transport == "nvme"',
  sd: 'disk.transport == "mmc"',
  hdd: "disk.rotational",
  ssd: "!disk.rotational",
};

/** A patch that deletes the selector from a configuration. */
export const WITHOUT_DISK_SELECTOR = "machine: {install: {diskSelector: {$patch: delete}}}\n";

/** The combined selector of all patches, or why it cannot be used. */
export type PatchedSelector = { readonly expression: string } | { readonly problem: string };

/** Merges the selectors of all patches in order. Returns `undefined` if there is none. */
export function patchedDiskSelector(patches: readonly string[]): PatchedSelector | undefined {
  let selector: Selector | undefined;
  for (const patch of patches) {
    const mayRemove = selector !== undefined && patch.includes("$patch");
    if (!mayRemove && !patch.includes("diskSelector")) continue;
    try {
      // Parse by field type, so that a numeric serial number stays a string with leading zeros.
      const parts = parseStrategicPatch(parseConfigText(patch), { allowDuplicates: true });
      selector = parts.reduce(patched, selector);
    } catch (error) {
      if (codeOf(error) !== "invalidArgument") throw error;
      return {
        problem: `cannot parse a patch that may select the install disk: ${formatError(error)}`,
      };
    }
  }
  if (selector === undefined) return undefined;
  if (selector.name === undefined) return { expression: expressionOf(selector) };
  return {
    problem: `Talos does not support ${PATH}.name: use serial, wwid, model or the disk's path`,
  };
}

function patched(selector: Selector | undefined, part: StrategicPart): Selector | undefined {
  if (part.kind === "merge") {
    const { kind, value } = part.document;
    if (kind !== MAIN_KIND || pick(value, PATH) === undefined) return selector;
    const given = pickEntries(value, PATH).flatMap(([field, text]) =>
      typeof text === "string" && text !== "" ? [[field, text] as const] : []
    );
    return { ...selector, ...Object.fromEntries(given) };
  }
  if (selector === undefined || part.selector.kind !== MAIN_KIND) return selector;
  const removed = part.selector.path.join(".");
  if (`${PATH}.`.startsWith(`${removed}.`)) return undefined;
  return Object.fromEntries(
    Object.entries(selector).filter(([field]) => `${PATH}.${field}` !== removed),
  );
}

function expressionOf(selector: Selector): string {
  const { size, type } = selector;
  const conditions = Object.entries(PATTERNS).filter(([field]) => field in selector)
    .map(([field, name]) => `glob(${JSON.stringify(selector[field])}, disk.${name})`);
  if (size !== undefined) conditions.push(sizeCondition(size));
  if (type !== undefined) conditions.push(KINDS[type] ?? "false");
  // Volumes that are made of other disks have no transport.
  return [...conditions, 'disk.transport != ""'].join(" && ");
}

/** Converts a size such as `>= 100GB` to a CEL condition. The default operator is `==`. */
function sizeCondition(text: string): string {
  const [, operator = "==", amount = ""] = /^(>=|<=|>|<|==)?(.*)$/s.exec(text) ?? [];
  return `disk.size ${operator} ${parseBytes(amount.trim())}u`;
}
