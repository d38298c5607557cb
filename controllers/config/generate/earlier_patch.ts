// SPDX-License-Identifier: AGPL-3.0-or-later

/** Puts an earlier version of one patch into a machine's patches. @module */

import { compilePatch } from "../../../lib/lang/yaml/variables.ts";
import { type PatchSet } from "../../../proto/gen/batuta/incident_pb.ts";
import { templateOfPatch } from "../../../resources/config/config_rollback.ts";

type Variables = Readonly<Record<string, string>>;

/** Takes one patch from a set of the same machine: replaces, removes or inserts it. */
export function withOwnVersion(set: PatchSet, id: string, own: PatchSet): PatchSet {
  return withText(set, id, own, own.texts[own.ids.indexOf(id)]);
}

/** The same from a set of another machine; `undefined` if that changes nothing or lacks a variable. */
export function withVersionOfOther(
  set: PatchSet,
  id: string,
  other: PatchSet,
  variables: Variables,
): PatchSet | undefined {
  const template = templateOfPatch(other, id);
  // The patch is new, or belonged to the other machine alone.
  if (!other.ids.includes(id) || template === "") {
    return set.ids.includes(id) ? withText(set, id, other, undefined) : undefined;
  }
  const own = template === undefined ? undefined : compilePatch(template)?.(variables);
  if (own === undefined) return withOwnVersion(set, id, other);
  return own.missing.length > 0 ? undefined : withText(set, id, other, own.text);
}

function withText(set: PatchSet, id: string, source: PatchSet, text: string | undefined): PatchSet {
  const at = set.ids.indexOf(id);
  const templates = Object.fromEntries(Object.entries(set.templates).filter(([key]) => key !== id));
  if (text === undefined) {
    if (at < 0) return set;
    return { ...set, ids: set.ids.toSpliced(at, 1), texts: set.texts.toSpliced(at, 1), templates };
  }
  const template = templateOfPatch(source, id);
  const earlier = source.ids.slice(0, source.ids.indexOf(id));
  const place = at >= 0 ? at : set.ids.findLastIndex((each) => earlier.includes(each)) + 1;
  const secrets = new Set(
    [...set.secrets.split(","), ...source.secrets.split(",")].filter(Boolean),
  );
  return {
    ...set,
    ids: set.ids.toSpliced(place, Number(at >= 0), id),
    texts: set.texts.toSpliced(place, Number(at >= 0), text),
    templates: template === undefined ? templates : { ...templates, [id]: template },
    secrets: [...secrets].join(),
  };
}
