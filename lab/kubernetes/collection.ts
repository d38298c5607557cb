// SPDX-License-Identifier: AGPL-3.0-or-later

/** Serves list and watch requests for objects whose earlier versions are not kept. @module */

import { createHash } from "node:crypto";
import { asTree, type Tree } from "../../adapters/kubernetes/objects.ts";
import { json, type KubernetesReply, type KubernetesRequest, notAllowed } from "./messages.ts";

/** The resource version of a list is its hash. A watch from another version must list again. */
export function listOrWatch(
  { method, query }: KubernetesRequest,
  kind: string,
  list: () => readonly Tree[],
  subscribe: (listener: () => void) => () => void,
): KubernetesReply {
  if (method !== "GET") return notAllowed();
  const items = list();
  const resourceVersion = createHash("sha1").update(JSON.stringify(items)).digest("hex");
  if (!query.has("watch")) {
    return json(200, {
      kind: `${kind}List`,
      apiVersion: "v1",
      metadata: { resourceVersion },
      items,
    });
  }
  if (query.get("resourceVersion") !== resourceVersion) {
    return json(410, { kind: "Status", reason: "Expired", code: 410 });
  }
  let before = byName(items);
  let unsubscribe = (): void => {};
  const body = new ReadableStream<string>({
    start: (controller) => {
      const tell = (type: string, text: string) =>
        controller.enqueue(`{"type":"${type}","object":${text}}\n`);
      unsubscribe = subscribe(() => {
        const after = byName(list());
        for (const [name, text] of before) if (!after.has(name)) tell("DELETED", text);
        for (const [name, text] of after) {
          if (before.get(name) !== text) tell(before.has(name) ? "MODIFIED" : "ADDED", text);
        }
        before = after;
      });
    },
    cancel: () => unsubscribe(),
  });
  return { status: 200, contentType: "application/json", body };
}

function byName(objects: readonly Tree[]): Map<string, string> {
  return new Map(objects.map((object) => {
    const { namespace, name } = asTree(object.metadata);
    return [`${namespace}/${name}`, JSON.stringify(object)];
  }));
}
