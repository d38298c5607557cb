// SPDX-License-Identifier: AGPL-3.0-or-later

/** The repository of a cluster that git manages, and a user who makes the edits that remedies print. @module */

import { parseAllDocuments } from "yaml";
import { commitOf } from "../../../adapters/git/testing_checkout.ts";
import type { CtlResult } from "../cli/ctl.ts";
import { CLUSTER, setOf, type World } from "./world.ts";

/** The parts of a drill's fixture that a repository uses. */
interface Fixture {
  readonly world: World;
  attempt(line: string): Promise<CtlResult>;
  runQuietly(args: readonly string[]): Promise<CtlResult>;
}

/** A document of a template. */
export interface Document {
  kind: string;
  name?: string;
  machines?: string[];
  locked?: boolean;
  patches?: { name?: string; idOverride?: string; inline?: unknown }[];
  annotations?: Record<string, string>;
  systemExtensions?: string[];
  talos?: { version: string };
  kubernetes?: { version: string };
}

/** The cluster's template in the repository. */
export const TEMPLATE = "clusters/one.yaml";

const UUID = "([\\da-f-]{36})";

type Edit = (documents: Document[], ...values: string[]) => void;

function remove(documents: Document[], id: string): void {
  for (const each of documents) each.machines &&= each.machines.filter((one) => one !== id);
  const own = documents.findIndex(({ kind, name }) => kind === "Machine" && name === id);
  if (own >= 0) documents.splice(own, 1);
}

const EDITS: readonly (readonly [string, Edit])[] = [
  [`replace ${UUID} with ${UUID}`, (documents, old = "", successor = "") => {
    for (const each of documents) {
      each.machines &&= each.machines.map((id) => id === old ? successor : id);
      if (each.name === old) each.name = successor;
    }
  }],
  [`remove ${UUID}`, (documents, id = "") => remove(documents, id)],
  [`remove the lock of ${UUID}`, (documents, id) => {
    for (const each of documents) if (each.name === id) delete each.locked;
  }],
  [`add ${UUID} to machine set ([\\w-]+)`, (documents, id = "", set) => {
    const kind = set === setOf(true) ? "ControlPlane" : "Workers";
    const machines = documents.find((each) => each.kind === kind)?.machines;
    if (!machines?.includes(id)) machines?.push(id);
  }],
  ["set (talos|kubernetes).version to (v[\\d.]*\\d)", ([cluster], field, version = "") => {
    if (cluster) cluster[field === "talos" ? field : "kubernetes"] = { version };
  }],
  [`annotation (\\S+) to "(.*?)"`, ([cluster], key = "", value = "") => {
    if (cluster) cluster.annotations = { ...cluster.annotations, [key]: value };
  }],
  [`Revert the change of config patch "(.*?)"`, (documents, id = "") => {
    for (const each of documents) {
      each.patches &&= each.patches.filter(({ name, idOverride }) =>
        idOverride ? idOverride !== id : !id.endsWith(`-${name}`)
      );
    }
  }],
];

/** The repository of the git source "fleet". */
export class Repository {
  readonly #fixture: Fixture;
  #documents: Document[] = [];

  constructor(fixture: Fixture) {
    this.#fixture = fixture;
  }

  /** Commits the cluster as it is, and adds the source. Returns whether that is in sync. */
  async adopt(options = ""): Promise<boolean> {
    await this.export();
    const create = `source create fleet https://git.example/fleet.git ${options}`;
    return (await this.#fixture.attempt(create)).outcome === "succeeded";
  }

  /** Commits the cluster as it is. */
  async export(): Promise<void> {
    const args = ["template", "export", CLUSTER];
    const { output } = await this.#fixture.runQuietly(args);
    const exported = parseAllDocuments(output.slice(output.indexOf("kind: Cluster")));
    this.push((documents) => documents.splice(0, Infinity, ...exported.map((one) => one.toJS())));
  }

  /** Pushes an edit, and returns whether it has changed anything. */
  push(edit: (documents: Document[]) => unknown): boolean {
    const { world } = this.#fixture;
    edit(this.#documents);
    const text = this.#documents.map((each) => JSON.stringify(each)).join("\n---\n");
    const before = world.head.commit;
    world.head = commitOf({ [TEMPLATE]: text });
    return world.head.commit !== before;
  }

  /** Makes the edits that a remedy describes, in the file that it names. */
  follow(description: string): boolean {
    return description.includes(TEMPLATE) && this.push((documents) => {
      for (const [pattern, edit] of EDITS) {
        for (const [, ...values] of description.matchAll(new RegExp(pattern, "g"))) {
          edit(documents, ...values);
        }
      }
    });
  }
}
