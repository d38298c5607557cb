// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses and caches the YAML files and templates of a folder or a Git commit, and collects the
 * findings about them.
 *
 * @module
 */

import { basename, dirname } from "node:path/posix";
import { CodedError } from "../../../lib/base/errors.ts";
import { parseTemplate, type Template } from "../../../lib/lang/template/template.ts";
import { type Node, parseDocument } from "../document/node.ts";
import { checkShape, type Shape } from "../document/shape.ts";
import {
  Findings,
  type SourceError,
  sourceError,
  type SourcePosition,
  startOf,
  suggest,
} from "../finding.ts";
import { listOctalLiterals, type OctalLiteral } from "../document/octal_literals.ts";
import { StaticFile } from "./static_files.ts";

/** File contents by normalized path. An error marks a file that exists but cannot be read. */
export type Files = ReadonlyMap<string, string | StaticFile | Error>;

/** Marks a file of which only the name is known. The path of such a folder ends with a slash. */
export const UNREAD: Error = new Error("The file is no source");

const TEMPLATE_ROOT = ["vars", "self", "role", "essence", "input"];

/** A set of source files, each of which is parsed at most once. */
export class Sources {
  readonly findings = new Findings();
  /** Those of the documents that were read so far. */
  readonly octalLiterals: OctalLiteral[] = [];
  readonly #folders = new Map<string, Set<string>>();
  readonly #documents = new Map<string, Node | undefined>();
  readonly #templates = new Map<string, Template | undefined>();

  readonly files: Files;
  readonly unread: readonly string[];

  constructor(all: Files) {
    this.files = new Map(all.entries().filter(([, file]) => file !== UNREAD));
    this.unread = [...all.keys().filter((path) => !this.files.has(path))];
    for (const file of this.files.keys()) {
      for (let path = file; dirname(path) !== path; path = dirname(path)) {
        const names = this.#folders.get(dirname(path));
        this.#folders.set(dirname(path), (names ?? new Set<string>()).add(basename(path)));
        if (names !== undefined) break;
      }
    }
  }

  /** The names in a folder, sorted. */
  namesIn(folder: string): string[] {
    return [...this.#folders.get(folder) ?? []].sort();
  }

  /** The paths of all files below a folder. */
  filesBelow(folder: string): string[] {
    return this.namesIn(folder).map((name) => folder === "." ? name : `${folder}/${name}`)
      .flatMap((path) => this.files.has(path) ? path : this.filesBelow(path));
  }

  isRead(file: string): boolean {
    return this.#documents.has(file);
  }

  /** Parses a required document. If it is missing, the error is reported at `from`. */
  need(file: string, shape: Shape, from: SourcePosition = startOf(file)): Node | undefined {
    if (this.files.has(file)) return this.find(file, shape, true);
    const names = this.namesIn(dirname(file));
    this.findings.error(
      from,
      "io_error",
      `There is no file "${file}": ${
        names.length > 0 ? suggest(basename(file), names) : "create it"
      }`,
    );
    return undefined;
  }

  /** Parses an optional document and validates it against its schema. */
  find(file: string, shape: Shape, needsContent = false): Node | undefined {
    if (!this.files.has(file)) return undefined;
    if (!this.isRead(file)) {
      this.#documents.set(
        file,
        this.findings.attempt(() => {
          const node = parseDocument(file, this.#text(file));
          for (const each of node ? listOctalLiterals(node) : []) this.octalLiterals.push(each);
          if (node !== undefined || !needsContent) return node;
          throw sourceError(
            startOf(file),
            "empty_document",
            `The file is empty: write ${shape.required?.join(", ") ?? "a list, or []"}`,
          );
        }),
      );
    }
    const node = this.#documents.get(file);
    if (node !== undefined) checkShape(node, shape, "The document", this.findings);
    return node;
  }

  /** Returns a parsed template, or `undefined` if it is invalid. */
  template(file: string): Template | undefined {
    if (!this.#templates.has(file)) {
      this.#templates.set(
        file,
        this.findings.attempt(() => this.#parse(file)),
      );
    }
    return this.#templates.get(file);
  }

  #parse(file: string): Template {
    const text = this.#text(file).replace(/^\ufeff/, "");
    try {
      const template = parseTemplate({ name: file, text });
      for (const field of template.fields.difference(new Set(TEMPLATE_ROOT))) {
        const before = text.slice(
          0,
          Math.max(0, text.search(new RegExp(`(?<!\\w)\\.${RegExp.escape(field)}`))),
        ).split("\n");
        const place = { file, line: before.length, column: (before.at(-1)?.length ?? 0) + 1 };
        this.findings.error(
          place,
          "template_invalid",
          `A template has no ".${field}": ${suggest(field, TEMPLATE_ROOT)}`,
        );
      }
      return template;
    } catch (error) {
      throw templateError(file, error);
    }
  }

  #text(file: string): string {
    const text = this.files.get(file) ?? "";
    if (text instanceof StaticFile && text.onDisk) {
      throw sourceError(startOf(file), "io_error", "The file is too large to be read as a source");
    }
    const decoded = text instanceof StaticFile ? decodeText(text.read()) : text;
    if (decoded instanceof Error) throw sourceError(startOf(file), "io_error", decoded.message);
    return decoded;
  }
}

/** Decodes UTF-8 strictly. A byte order mark is kept. */
export function decodeText(bytes: Uint8Array): string | Error {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return new Error("The file is not UTF-8: save it in that encoding");
  }
}

/** Converts an error of the template engine into a `SourceError` with its position. */
export function templateError(file: string, error: unknown): SourceError {
  if (error instanceof RangeError) {
    return sourceError(
      startOf(file),
      "limit_exceeded",
      "The template nests too deeply or produces too much output",
    );
  }
  if (!(error instanceof CodedError)) throw error;
  const { line, column, reason, phase, unknownFunction } = error.details;
  const code = unknownFunction !== undefined ? "template_function_unknown" : "template_invalid";
  return sourceError(
    { file, line: Number(line), column: Number(column) },
    code,
    `Cannot ${phase === "parse" ? "parse" : "render"} the template: ${reason}`,
  );
}
