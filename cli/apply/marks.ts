// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The content of the marks. They hold no configuration, because that has the cluster's keys.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { createHmac, timingSafeEqual } from "node:crypto";
import { type DescMessage, fromBinary, type MessageShape, toBinary } from "@bufbuild/protobuf";
import { asText, parseTree } from "../../adapters/kubernetes/objects.ts";
import { hashText } from "../../controllers/config/config_hash.ts";
import { CORDONED, UNVERIFIED } from "../check/apply_marks.ts";
import type { ApplyNode, StoredNode } from "./ports.ts";

export { APPLY_LEASE, CORDONED, LEASE_NOTES, UNVERIFIED } from "../check/apply_marks.ts";

/** The value of the annotation {@linkcode UNVERIFIED}. */
export interface Mark {
  /** The hash of the files whose change the node has not passed. */
  readonly files: string;
  /** The boot that the change must end; empty if it needs no reboot. */
  readonly boot: string;
  /** The hash of the configuration that the node had in that boot before the change. */
  readonly from: string;
  /** The installer of an upgrade. */
  readonly installer: string;
  /** What worked before the change: a signed slot and the probes. */
  readonly baseline: string;
}

/** A node that an earlier run has left unfinished. */
export interface Leftover {
  readonly id: string;
  readonly mark: Mark | undefined;
  readonly isCordoned: boolean;
}

/** A damaged value still marks its node, which then has no excuse for a failed check. */
function parseMark(text: string): Mark {
  const { files, boot, from, installer, baseline } = parseTree(text);
  return {
    files: asText(files),
    boot: asText(boot),
    from: asText(from),
    installer: asText(installer),
    baseline: asText(baseline),
  };
}

/** Whether a node has got a configuration whose reboot has not followed. An upgrade repeats itself. */
export function owesReboot({ boot, config }: ApplyNode, mark: Mark): boolean {
  return mark.boot === boot && mark.installer === "" && mark.from !== hashText(config);
}

export function isMarked({ annotations }: StoredNode): boolean {
  return UNVERIFIED in annotations || CORDONED in annotations;
}

export function listLeftovers(
  nodes: readonly ApplyNode[],
  stored: readonly StoredNode[],
): Leftover[] {
  return stored.filter(isMarked).flatMap(({ name, annotations }) => {
    const [node, text] = [nodes.find(({ nodename }) => nodename === name), annotations[UNVERIFIED]];
    const mark = text === undefined ? undefined : parseMark(text);
    return node === undefined ? [] : { id: node.id, mark, isCordoned: CORDONED in annotations };
  });
}

/** Stores messages where others can write too: a kubelet on its Node, many operators on Leases. */
export interface Signer {
  sign<S extends DescMessage>(schema: S, message: MessageShape<S>): string;
  /** Absent unless a run has signed the text. */
  open<S extends DescMessage>(schema: S, text: string | undefined): MessageShape<S> | undefined;
}

/** @param key A secret that only control planes have. */
export function createSigner(key: string): Signer {
  const macOf = ({ typeName }: DescMessage, data: string): Buffer =>
    createHmac("sha256", key).update(`batuta apply ${typeName} ${data}`).digest();
  return {
    sign(schema, message) {
      const data = toBinary(schema, message).toBase64();
      return `${data}.${macOf(schema, data).toString("base64")}`;
    },
    open(schema, text = "") {
      const [data = "", mac = ""] = text.split(".");
      const [given, expected] = [Buffer.from(mac, "base64"), macOf(schema, data)];
      const isSigned = given.length === expected.length && timingSafeEqual(given, expected);
      return isSigned ? fromBinary(schema, Uint8Array.fromBase64(data)) : undefined;
    },
  };
}
