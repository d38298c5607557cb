// SPDX-License-Identifier: AGPL-3.0-or-later

/** Field selectors and the `limit` and `continue` parameters of list requests. @module */

import { Buffer } from "node:buffer";
import { asText, asTree, type Tree, valueAt } from "../../adapters/kubernetes/objects.ts";
import { failure, type KubernetesReply, parseJson } from "./messages.ts";

/** One page, with the metadata of its list. */
export interface Page<T> {
  readonly items: readonly T[];
  readonly metadata: Tree;
}

/** How long etcd keeps the revision that a token refers to. */
const COMPACTION_MS = 5 * 60_000;

/** The key in etcd, by which the real API orders a list. */
function keyOf(object: Tree): string {
  const { namespace, name } = asTree(object.metadata);
  return `${namespace}/${name}`;
}

/**
 * Selects a page. Unlike the real API, later pages show the current objects and not a snapshot.
 *
 * @param fields The fields that the kind supports in selectors.
 */
export function selectPage<T extends Tree>(
  objects: readonly T[],
  query: URLSearchParams,
  fields: readonly string[],
  nowMs: number,
): Page<T> | KubernetesReply {
  const terms = (query.get("fieldSelector")?.split(",") ?? []).filter(Boolean)
    .map((term) => /^(.*?)(!=|==?)(.*)$/.exec(term)?.slice(1) ?? [term]);
  const supported = ["metadata.name", "metadata.namespace", ...fields];
  const [unknown] = terms.find(([field = "", sign]) => !sign || !supported.includes(field)) ?? [];
  if (unknown !== undefined) {
    return failure(400, "BadRequest", `field label not supported: ${unknown}`);
  }
  const token = query.get("continue");
  const { start, sinceMs } = token
    ? asTree(parseJson(Buffer.from(token, "base64url").toString()))
    : { start: "", sinceMs: nowMs };
  if (typeof start !== "string" || typeof sinceMs !== "number") {
    return failure(400, "BadRequest", "invalid continue token");
  }
  if (nowMs - sinceMs > COMPACTION_MS) {
    return failure(410, "Expired", "The provided continue parameter is too old");
  }
  const rest = objects.map((object) => ({ object, key: keyOf(object) }))
    .filter(({ object, key }) =>
      key > start &&
      terms.every(([field = "", sign, value]) =>
        (asText(valueAt(object, ...field.split("."))) === value) === (sign !== "!=")
      )
    ).sort((a, b) => a.key < b.key ? -1 : 1);
  const page = rest.slice(0, Number(query.get("limit")) || undefined);
  const remaining = rest.length - page.length;
  const next = JSON.stringify({ start: page.at(-1)?.key, sinceMs });
  return {
    items: page.map(({ object }) => object),
    metadata: remaining === 0 ? {} : {
      continue: Buffer.from(next).toString("base64url"),
      ...terms.length === 0 && { remainingItemCount: remaining },
    },
  };
}
