// SPDX-License-Identifier: AGPL-3.0-or-later

/** Follows the tasks of a role to check them, and to find the other roles that it uses. @module */

import { dirname, join } from "node:path/posix";
import { formatError } from "../../../lib/base/errors.ts";
import { type Node, parseDocument } from "../document/node.ts";
import { Findings, sourceError, type SourcePosition, startOf, suggest } from "../finding.ts";
import { shortNameOf } from "../modules/ansible_actions.ts";
import { textsOf } from "../value.ts";
import type { Sources } from "./sources.ts";
import { StaticFile } from "./static_files.ts";
import { findSettings } from "./ansible_cfg.ts";
import { COLLECTIONS, CONFIGURATION, isRoleFolder, ROLES } from "./role_folders.ts";
import { isInRepository, readPinnedCollections } from "./role_requirements.ts";
import { checkRoleTask, hasJinja, reportUnsupported } from "./role_checks.ts";
import { RoleSwitches } from "./role_switches.ts";
import { type Keywords, keywordsOf, RoleUses } from "./role_uses.ts";

const MAX_CHECKED_BYTES = 1 << 20;
/** A filter or lookup of a collection, by its full name. */
const PLUGIN = /(?:\| *|\b(?:lookup|query|q)\( *['"])(\w+\.\w+\.\w+)/g;
const CONDITION_KEY = /^(?:when|loop|with_\w+)$/;

/** The role whose tasks are read, and whether no condition can skip them. */
interface Context {
  readonly folder: string;
  readonly isCertain: boolean;
  /** Whether Ansible loads them before the role's first task, which fails for an unknown module. */
  readonly isLoaded?: boolean;
  /** Whether the role's defaults skip them. */
  readonly isOff?: boolean;
  readonly keywords?: Keywords;
}

/** @throws SourceError */
export function readRoleFile(path: string, file: StaticFile): Uint8Array {
  try {
    return file.read();
  } catch (error) {
    throw sourceError(startOf(path), "io_error", formatError(error));
  }
}

function collectionOf(name: string): string | undefined {
  return /^(\w+\.\w+)\.\w+$/.exec(shortNameOf(name))?.[1];
}

/** Blanks out Ansible's own YAML tags, and keeps all positions. */
function withoutTags(text: string): string {
  return text.replace(/!(?:unsafe|vault)\b/g, (tag) => " ".repeat(tag.length));
}

function isConditional(task: Node): boolean {
  const hasNeverTag = [task.get("tags")?.value].flat().includes("never");
  return hasNeverTag || task.entries.keys().some((key) => CONDITION_KEY.test(key));
}

export class RoleReader {
  /** The folders of the roles that were read. */
  readonly folders = new Set<string>();
  readonly collections: Readonly<Record<string, string>>;
  readonly uses = new RoleUses();
  /** Set if the name of a used role is known only on the host. */
  mayUseAnyRole = false;
  /** Set if a role of an installed collection is used, whose files are not read. */
  hasUnreadRole = false;
  /** Set after a task that can end the role early. */
  #mayHaveEnded = false;
  readonly #sources: Sources;
  readonly #root: string;
  readonly #findings: Findings;
  readonly #switches: RoleSwitches;
  /** The files that were read, each with every context in which it was. */
  readonly #seen = new Map<string, Set<string>>();

  /** `isSet` says whether the task may give a variable another value than its default. */
  constructor(
    sources: Sources,
    root: string,
    findings: Findings,
    isSet: (name: string) => boolean,
  ) {
    [this.#sources, this.#root, this.#findings] = [sources, root, findings];
    this.#switches = new RoleSwitches(isSet);
    this.collections = readPinnedCollections(sources, root, findings);
  }

  /** Reads a role. `runsMain` is false if the task starts at another file. */
  read(name: string, place: SourcePosition, runsMain: boolean): void {
    const folder = this.#locate(name, place, {
      folder: join(this.#root, ROLES, name),
      isCertain: true,
    });
    if (folder !== undefined) this.#readRole({ folder, isCertain: runsMain, isLoaded: runsMain });
    for (const each of this.folders) this.#readRemainingFiles(each);
    const [file, { uses, words }] = [join(this.#root, CONFIGURATION), this.uses];
    uses.push(...findSettings(file, this.#textOf(file), (word) => words.has(word)));
  }

  /** Returns no folder for a missing role, and for a role of an installed collection. */
  #locate(name: string, place: SourcePosition, from: Context): string | undefined {
    const [roles, collection] = [join(this.#root, ROLES), collectionOf(name)];
    const candidates = [join(dirname(from.folder), name), join(roles, name)];
    if (collection !== undefined) {
      const isInstalled = Object.hasOwn(this.collections, collection);
      this.hasUnreadRole ||= isInstalled;
      if (isInstalled) return undefined;
      candidates.unshift(
        join(this.#root, COLLECTIONS, name.replace(".", "/").replace(".", "/roles/")),
      );
    }
    const hasFile = (path: string) => this.#sources.files.get(path) instanceof StaticFile;
    const folder = candidates.find((each) => isRoleFolder(each, hasFile));
    if (folder !== undefined) return folder;
    const others = this.#sources.namesIn(roles).filter((each) => each !== name);
    const advice = collection
      ? `pin "${collection}" in requirements.yml, or commit it to ${COLLECTIONS}/`
      : `commit its files to ${ROLES}/${name}/, not as a link or submodule${
        others.length > 0 ? `, or ${suggest(name, others)}` : ""
      }`;
    this.#findingsFor(from)[from.isCertain ? "error" : "warn"](
      place,
      "ansible_role_missing",
      `There is no role "${name}": ${advice}`,
    );
    return undefined;
  }

  #readRole(context: Context): void {
    const { folder, isCertain, isLoaded = false, isOff = false } = context;
    this.folders.add(folder);
    for (const main of ["main.yml", "main.yaml"]) {
      this.#switches.readDefaults(this.#parse(join(folder, "defaults", main), new Findings()));
    }
    for (const main of ["main.yml", "main.yaml"]) {
      const meta = this.#parseOnce(join(folder, "meta", main), context);
      // With this key, a short name can also mean a role of an installed collection.
      const hasSearchPath = meta?.get("collections") !== undefined;
      for (const each of meta?.get("dependencies")?.items ?? []) {
        this.#readReference(each, {
          folder,
          isCertain: isCertain && !hasSearchPath && !isConditional(each),
          isLoaded: isLoaded && !hasSearchPath,
          isOff: isOff || this.#switches.skips(each),
        });
      }
      this.#readTaskFile(join(folder, "tasks", main), context);
      this.#readTaskFile(join(folder, "handlers", main), {
        folder,
        isCertain: false,
        isLoaded,
        isOff,
      });
    }
  }

  #readReference(node: Node, from: Context): void {
    const { written: name, place } = node.get("role") ?? node.get("name") ?? node;
    if (!/^\w[\w.-]*$/.test(name)) {
      this.mayUseAnyRole = true;
      return;
    }
    const folder = this.#locate(name, place, from);
    if (folder !== undefined) {
      const runsMain = !node.get("tasks_from");
      const isLoaded = from.isLoaded === true && runsMain;
      this.#readRole({
        folder,
        isCertain: from.isCertain && runsMain,
        isLoaded,
        isOff: from.isOff === true,
      });
    }
  }

  #readRemainingFiles(folder: string): void {
    const filesIn = (...parts: string[]) =>
      parts.flatMap((part) => this.#sources.filesBelow(join(folder, part)));
    for (const file of filesIn("tasks", "handlers")) {
      if (/\.ya?ml$/.test(file) && !this.#seen.has(file)) {
        this.#readTaskFile(file, { folder, isCertain: false });
      }
    }
    for (const file of filesIn("tasks", "handlers", "defaults", "vars", "templates", "meta")) {
      this.uses.readText(file, this.#textOf(file), (each) => this.#switches.isFalse(each));
    }
  }

  #readTaskFile(file: string, context: Context): void {
    for (const task of this.#parseOnce(file, context)?.items ?? []) {
      this.#readTask(task, context);
    }
  }

  #readTask(task: Node, outer: Context): void {
    const context = {
      ...outer,
      isCertain: outer.isCertain && !this.#mayHaveEnded && !isConditional(task),
      isOff: outer.isOff === true || this.#switches.skips(task),
      keywords: keywordsOf(task, outer.keywords ?? new Map()),
    };
    if (!task.get("block")) {
      this.uses.readTask(task, context.keywords, context.isCertain, context.isOff);
      for (const [, name = ""] of textsOf(task.value).join("\n").matchAll(PLUGIN)) {
        this.#checkCollection(collectionOf(name), task, context);
      }
    }
    checkRoleTask(task, context.isCertain, this.#findingsFor(context));
    for (const [key, node] of task.entries) {
      const action = shortNameOf(key);
      this.#mayHaveEnded ||= action === "meta" && node.written.startsWith("end_");
      // What an include loads depends on its conditions.
      const inner = action.startsWith("include")
        ? { ...context, isLoaded: context.isCertain }
        : context;
      if (["block", "always", "rescue"].includes(action)) {
        const isCertain = context.isCertain && action !== "rescue";
        for (const each of node.items) this.#readTask(each, { ...context, isCertain });
      } else if (["import_role", "include_role"].includes(action)) {
        this.#readReference(node, inner);
      } else if (["import_tasks", "include_tasks", "include"].includes(action)) {
        const name = (node.get("file") ?? node).written;
        if (!hasJinja(name)) this.#readTaskFile(join(dirname(task.place.file), name), inner);
      } else {
        const isCertain = context.isLoaded === true;
        this.#checkCollection(collectionOf(key), node, { ...context, isCertain });
      }
    }
  }

  #checkCollection(name: string | undefined, node: Node, context: Context): void {
    if (name === undefined || Object.hasOwn(this.collections, name)) return;
    if (isInRepository(this.#sources, this.#root, name)) return;
    const message =
      `Collection "${name}" is not pinned: add it with its version to requirements.yml`;
    reportUnsupported(this.#findingsFor(context), node.keyPlace, message, context.isCertain);
  }

  #findingsFor({ isOff, isCertain }: Context): Findings {
    return isOff && !isCertain ? new Findings() : this.#findings;
  }

  /** Ansible accepts YAML that this parser refuses, such as repeated keys, so a fault is no finding. */
  #parseOnce(
    file: string,
    { isCertain, isLoaded = false, isOff = false }: Context,
  ): Node | undefined {
    const seen = this.#seen.get(file) ?? new Set<string>();
    const key = String([isCertain, isLoaded, isOff]);
    // A file that certainly runs has had all its findings, as errors.
    if (seen.has(key) || seen.has(String([true, true, false]))) return undefined;
    this.#seen.set(file, seen.add(key));
    const faults = new Findings();
    const node = this.#parse(file, faults);
    this.mayUseAnyRole ||= faults.list().length > 0;
    return node;
  }

  #parse(file: string, faults: Findings): Node | undefined {
    return faults.attempt(() => parseDocument(file, withoutTags(this.#textOf(file))));
  }

  #textOf(path: string): string {
    const file = this.#sources.files.get(path);
    const isReadable = file instanceof StaticFile && file.size <= MAX_CHECKED_BYTES;
    return isReadable ? new TextDecoder().decode(readRoleFile(path, file)) : "";
  }
}
