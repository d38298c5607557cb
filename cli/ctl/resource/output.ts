// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Formats resources as a table, YAML, JSON or a list of names.
 *
 * All formats use the YAML spec that the server sends, so the client needs no type definitions.
 *
 * @module
 */

import type { Ref } from "../../../lib/cosi/resource.ts";
import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import type { EventType } from "../../../lib/cosi/state/state.ts";
import {
  cellsOf,
  type Column,
  metadataObject,
  specOf,
  yamlDocument,
} from "../../../resources/text/print.ts";
import { type DataFormat, type Format, isData } from "../output/formats.ts";
import { createTable } from "../output/table.ts";
import { formatData, formatItem } from "../output/print.ts";

/** A resource and, in a watch, its event type. */
export interface Shown {
  readonly resource: RawResource;
  readonly event?: EventType;
}

/** Turns batches of resources into text. */
export interface ResourcePrinter {
  /** Formats a batch; `whole` means that no more batches follow. */
  print(batch: readonly Shown[], whole: boolean): string;
}

interface TableOptions {
  readonly watch: boolean;
  readonly bold: boolean;
  /** Without a terminal, every column keeps its position and its text for scripts. */
  readonly isTerminal?: boolean;
  /** Adds a column with the hostname that belongs to each ID. */
  readonly hostnameOf?: ((id: string) => string) | undefined;
}

/** Free text, which only the last column shows in full. */
const LONG_COLUMNS = /^(?:error|labels|message|reason)$/i;

/** Creates a printer. */
export function createPrinter(
  format: Format,
  columns: readonly Column[],
  options: TableOptions & { readonly single: boolean },
): ResourcePrinter {
  if (format === "yaml") return yamlPrinter();
  if (isData(format)) {
    return { print: (batch, whole) => formatBatch(format, batch, whole, options.single) };
  }
  if (format !== "name") return tablePrinter(format === "wide", columns, options);
  return { print: (batch) => batch.map(({ resource }) => `${nameOf(resource)}\n`).join("") };
}

function nameOf({ metadata }: RawResource): string {
  return `${metadata.type}/${metadata.id}`;
}

function tablePrinter(
  wide: boolean,
  columns: readonly Column[],
  options: TableOptions,
): ResourcePrinter {
  const format = createRowFormat(wide, columns.map(({ name }) => name), options);
  return {
    print: (batch) =>
      format(batch.map(({ resource, event }) => (
        { ...resource.metadata, event, cells: cellsOf(resource, columns, wide) }
      ))),
  };
}

/** A resource in a table, with the result of `cellsOf`. */
interface Row extends Ref {
  readonly event?: EventType | undefined;
  readonly cells: readonly string[];
}

/** Returns a function that formats the next rows of a table. */
export function createRowFormat(
  wide: boolean,
  columns: readonly string[],
  { watch, bold, isTerminal = false, ...options }: TableOptions,
): (rows: readonly Row[]) => string {
  const headings = [
    ...(watch ? ["event"] : []),
    "namespace",
    "type",
    "id",
    "version",
    ...columns,
    ...(wide ? ["phase", "owner", "created", "labels"] : []),
  ];
  const endsWithText = LONG_COLUMNS.test(headings.at(-1) ?? "");
  const hostnameOf = endsWithText && !isTerminal ? undefined : options.hostnameOf;
  const hostnameAt = headings.length - Number(endsWithText);
  const table = createTable(hostnameOf ? headings.toSpliced(hostnameAt, 0, "hostname") : headings, {
    bold,
    ...!endsWithText && { inFull: headings.length - 1 },
  });
  return (rows) =>
    table.render(rows.map(({ event = "", namespace, type, id, cells }) => {
      const all = [...watch ? [event] : [], namespace, type.split(".", 1)[0] ?? "", id, ...cells];
      return hostnameOf ? all.toSpliced(hostnameAt, 0, hostnameOf(id)) : all;
    }));
}

/** The data of a resource in JSON. */
export function documentOf(resource: Pick<RawResource, "metadata" | "yamlSpec">) {
  return { metadata: metadataObject(resource.metadata), spec: specOf(resource) };
}

function formatBatch(
  format: DataFormat,
  batch: readonly Shown[],
  isWhole: boolean,
  isSingle: boolean,
): string {
  const documents = batch.map(({ resource, event }) => ({
    ...event && { event },
    ...documentOf(resource),
  }));
  if (isWhole) return formatData(format, isSingle ? documents[0] : documents);
  return documents.map((each) => formatItem(format, each)).join("");
}

function yamlPrinter(): ResourcePrinter {
  let first = true;
  return {
    print: (batch) =>
      batch.map(({ resource, event }) => {
        const head = first ? "" : "---\n";
        first = false;
        return `${head}${event === undefined ? "" : `event: ${event}\n`}${yamlDocument(resource)}`;
      }).join(""),
  };
}
