// SPDX-License-Identifier: AGPL-3.0-or-later

/** Nodes, files and stored records for the tests of this folder. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { parseDocuments } from "../../talos/config/documents.ts";
import { BASE, type Files } from "../check/rendered/testing.ts";
import { parseAccepted } from "./acceptance.ts";
import type { Notes } from "./lease.ts";
import { type ApplyPlan, planApply } from "./plan.ts";
import type { ApplyNode, ClusterRecords, StoredLease, StoredNode } from "./ports.ts";

/** A Kubernetes API with the Nodes of {@linkcode BASE}. */
export interface FakeRecords extends ClusterRecords {
  lease: StoredLease | undefined;
  readonly nodes: Map<string, StoredNode>;
  isDown: boolean;
}

export function fakeRecords(): FakeRecords {
  const call = async <T>(work: () => T): Promise<T> => {
    await Promise.resolve();
    if (records.isDown) throw new CodedError("unavailable", "no answer");
    return work();
  };
  const records: FakeRecords = {
    lease: undefined,
    isDown: false,
    nodes: new Map(
      ["cp", "w1", "w2"].map((name) => [name, { name, isCordoned: false, annotations: {} }]),
    ),
    readLease: () => call(() => records.lease),
    writeLease: (lease) =>
      call(() => {
        if (lease.version !== (records.lease?.version ?? "")) throw new CodedError("conflict", "");
        return records.lease = { ...lease, version: String(Number(lease.version) + 1) };
      }),
    listNodes: () => call(() => [...records.nodes.values()]),
    patchNode: (name, patch) =>
      call(() => {
        const node = records.nodes.get(name);
        if (node === undefined) throw new CodedError("notFound", name);
        const annotations = Object.entries({ ...node.annotations, ...patch.annotations })
          .flatMap(([key, value]) => value === null ? [] : [[key, value]]);
        records.nodes.set(name, {
          ...node,
          ...patch,
          annotations: Object.fromEntries(annotations),
        });
      }),
  };
  return records;
}

/** The nodes that run these files. Each is named as its file, and has that name as its ID. */
export function nodesOf(files: Files = BASE): ApplyNode[] {
  return Object.entries(files).map(([path, config], at) => {
    const [name, address] = [path.replace(/^c-|\.yaml$/g, ""), `192.0.2.${at + 1}`];
    return {
      ...{ id: name, name, nodename: name, domainname: "", address, addresses: [`${address}/24`] },
      ...{ config, storedConfig: config, talosVersion: "1.13.2", schematic: "", links: [] },
      ...{
        role: at === 0 ? "controlplane" : "worker",
        boot: "1",
        isReady: true,
        isUnsigned: false,
      },
    };
  });
}

export function edited(edit: (text: string, path: string) => string, files: Files = BASE): Files {
  return Object.fromEntries(Object.entries(files).map(([path, text]) => [path, edit(text, path)]));
}

export function planOf(
  files: Files,
  { nodes = nodesOf(), notes = {}, accepted = [], caller }: {
    readonly nodes?: readonly ApplyNode[];
    readonly notes?: Notes;
    readonly accepted?: readonly string[];
    readonly caller?: string;
  } = {},
): Promise<ApplyPlan> {
  const rendered = Object.entries(files).map(([path, text]) => {
    const role = path.includes("cp") ? "controlplane" : "worker";
    return { path, stem: path.slice(0, -5), text, documents: parseDocuments(text), role } as const;
  });
  const rendering = { files: rendered, unreadable: [], skipped: [], hasFolder: true, secrets: [] };
  return planApply(
    {
      nodes,
      failures: [],
      list: () => Promise.reject(new CodedError("unavailable", "no answer")),
      records: fakeRecords(),
      findCaller: () => Promise.resolve(caller),
    },
    { rendering, patches: [], talos: undefined, kubernetes: undefined, secrets: [] },
    notes,
    parseAccepted(accepted),
  );
}
