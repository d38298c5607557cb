// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The key layout of the state in etcd.
 *
 * Resources are at `PREFIX/NAMESPACE/TYPE/HASH`, as in other COSI programs. Batuta's own keys are
 * under `PREFIX.batuta/`, which those programs do not read.
 *
 * @module
 */

import { createHash } from "node:crypto";
import type { Kind, Ref } from "../../resource.ts";

const encoder = new TextEncoder();

/** Escapes one segment of a key path. The escaping rules are part of the stored layout. */
export function escapeSegment(text: string): string {
  return encodeURIComponent(text)
    .replace(/[!'()*]/g, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`)
    .replace(/%(24|26|2B|3D|3A|40)/g, (escaped) => decodeURIComponent(escaped));
}

/** The end of the range of all keys that begin with a text, which must not end in U+FFFF. */
export function rangeEnd(prefix: Uint8Array): Uint8Array {
  const end = prefix.slice();
  const last = end.length - 1;
  end[last] = (end[last] ?? 0) + 1;
  return end;
}

/** The keys of one state. */
export interface EtcdLayout {
  /** The common prefix of all resource keys. */
  readonly resources: Uint8Array;
  /** The common prefix of Batuta's own keys. */
  readonly own: Uint8Array;
  readonly revision: Uint8Array;
  readonly format: Uint8Array;
  readonly epochs: Uint8Array;
  readonly keyCheck: Uint8Array;
  readonly leader: Uint8Array;
  readonly serverName: Uint8Array;
  resource(ref: Ref): Uint8Array;
  /** The key below which about this share of a kind's resources lie, from 0 to less than 1. */
  quantile(kind: Kind, share: number): Uint8Array;
  kind(kind: Kind): Uint8Array;
  /** The kind that a per-kind key of Batuta refers to; `undefined` for other keys. */
  kindOf(key: Uint8Array): Kind | undefined;
}

/** The layout under a prefix such as `/cosi`. */
export function etcdLayout(prefix: string): EtcdLayout {
  const own = `${prefix}.batuta/`;
  const kinds = `${own}kinds/`;
  const path = ({ namespace, type }: Kind): string =>
    `${escapeSegment(namespace)}/${escapeSegment(type)}`;
  return {
    resources: encoder.encode(`${prefix}/`),
    own: encoder.encode(own),
    revision: encoder.encode(`${own}revision`),
    format: encoder.encode(`${own}format`),
    epochs: encoder.encode(`${own}epochs`),
    keyCheck: encoder.encode(`${own}key-check`),
    leader: encoder.encode(`${own}leader`),
    serverName: encoder.encode(`${own}server-name`),
    resource: (ref) => {
      const hash = createHash("sha256").update(ref.id).digest("hex");
      return encoder.encode(`${prefix}/${path(ref)}/${hash}`);
    },
    quantile: (kind, share) => {
      const hash = Math.floor(share * 0x1_0000).toString(16).padStart(4, "0");
      return encoder.encode(`${prefix}/${path(kind)}/${hash}`);
    },
    kind: (kind) => encoder.encode(kinds + path(kind)),
    kindOf(key) {
      const text = new TextDecoder().decode(key);
      if (!text.startsWith(kinds)) return undefined;
      const [namespace = "", type = ""] = text.slice(kinds.length).split("/");
      return { namespace: decodeURIComponent(namespace), type: decodeURIComponent(type) };
    },
  };
}
