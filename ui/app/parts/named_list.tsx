// SPDX-License-Identifier: AGPL-3.0-or-later

/** The table of a page that lists named items, and opens the one that the URL names. @module */

import type { ReactNode } from "react";
import type { Role } from "../../../resources/auth/roles.ts";
import type { Remote } from "../../core/connection/remote.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Load } from "../../core/parts/load.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { capitalize } from "../../core/text/format.ts";

interface NamedListProps<T> {
  of: Remote<readonly T[]>;
  /** The singular, such as "git source". */
  noun: string;
  /** The heading of the card. */
  title: string;
  columns: readonly Column<T>[];
  /** The name in the URL, which no item has; empty if the URL has none. */
  missing: string;
  empty: ReactNode;
  needs?: Role;
  onOpen(name: string): void;
}

/** Renders the items, or why there are none. */
export function NamedList<T extends { readonly name: string }>(
  { noun, title, columns, missing, onOpen, ...load }: NamedListProps<T>,
) {
  return (
    <>
      {missing !== "" && load.of.status === "ready" && (
        <Notice tone="offline" title={`There is no ${noun} named ${missing}`} />
      )}
      <Load {...load} what={`${noun}s`}>
        {(rows) => (
          <Card title={title} flush>
            <Table
              label={capitalize(`${noun}s`)}
              rows={rows}
              idOf={({ name }) => name}
              columns={columns}
              onOpen={({ name }) => onOpen(name)}
              main
            />
          </Card>
        )}
      </Load>
    </>
  );
}
