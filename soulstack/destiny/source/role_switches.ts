// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Recognizes the optional features of a role that nothing has switched on, so that the linter does not
 * warn of them. An inventory can still do so, and the host then refuses what it cannot run.
 *
 * @module
 */

import { isList, isMap } from "../../../lib/lang/template/values.ts";
import type { Node } from "../document/node.ts";

/** A condition that is false if its variable is false or empty. */
const SWITCH = /^\(?(\w+)(?: *\| *(?:bool|length(?: *(?:>|!=) *0)?|(?:d|default)\(\w*\)))*\)?$/;

function isEmpty({ value, written }: Node): boolean {
  if (isList(value)) return value.length === 0;
  return isMap(value) ? Object.keys(value).length === 0 : /^(?:false|no|off|)$/i.test(written);
}

export class RoleSwitches {
  readonly #off = new Set<string>();
  readonly #isSet: (name: string) => boolean;

  /** `isSet` says whether the caller may give a variable another value than its default. */
  constructor(isSet: (name: string) => boolean) {
    this.#isSet = isSet;
  }

  readDefaults(defaults: Node | undefined): void {
    for (const [name, node] of defaults?.entries ?? []) {
      if (isEmpty(node) && !this.#isSet(name)) this.#off.add(name);
    }
  }

  isFalse(condition: string): boolean {
    return !/\b(?:or|if|not)\b/.test(condition) &&
      condition.split(/\band\b/).some((each) => this.#off.has(SWITCH.exec(each.trim())?.[1] ?? ""));
  }

  skips(task: Node): boolean {
    const when = task.get("when");
    return when !== undefined && [when, ...when.items].some(({ written }) => this.isFalse(written));
  }
}
