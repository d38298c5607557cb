// SPDX-License-Identifier: AGPL-3.0-or-later

/** Renders replies of the Keeper: single objects, and lists that load page by page. @module */

import { type ReactNode, useRef, useState } from "react";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import type { Remote } from "../../core/connection/remote.ts";
import { Button } from "../../core/parts/button.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Text } from "../../core/parts/text.tsx";
import { formatNumber } from "../../core/text/format.ts";
import { describeFault, faultsOf, withQuery } from "../api/client.ts";
import type { Listing } from "../api/replies.ts";
import { useQuery } from "../api/session.ts";

/** Renders a reply, or the reason why there is none. */
export function Fetched<T>(
  { of, what, children }: { of: Remote<T>; what: string; children(value: T): ReactNode },
) {
  if (of.status === "forbidden") {
    return (
      <Empty icon="lock" title={`You are not allowed to see ${what}`}>
        {formatError(of.error)}
      </Empty>
    );
  }
  if (codeOf(of.error) === "notFound") {
    return <Empty icon="search" title="Not found">{formatError(of.error)}</Empty>;
  }
  const hasFailed = of.status === "failed";
  return (
    <>
      {hasFailed && (
        <div className="notice attention" role="alert">
          <strong>Cannot load {what}</strong>
          <Text
            lines
            value={[formatError(of.error), ...faultsOf(of.error).map(describeFault)].join("\n")}
          />
          <div className="row">
            <Button label="Try again" run={of.retry} />
          </div>
        </div>
      )}
      {(!hasFailed || of.value !== undefined) && (
        <Load of={hasFailed ? { ...of, status: "ready" } : of} what={what}>{children}</Load>
      )}
    </>
  );
}

/** The buttons for the previous and the next page. Renders nothing if there is only one page. */
export function Pager({ offset, limit, total, onChange }: {
  offset: number;
  limit: number;
  total: number;
  onChange(offset: number): void;
}) {
  if (total <= limit && offset === 0) return null;
  const [first, last] = [offset + 1, offset + limit].map((at) => formatNumber(Math.min(at, total)));
  return (
    <div className="row end pager">
      <span className="muted">{`${first} to ${last} of ${formatNumber(total)}`}</span>
      <Button
        label="Previous"
        disabled={offset === 0 && "This is the first page"}
        run={() => onChange(offset - limit)}
      />
      <Button
        label="Next"
        disabled={offset + limit >= total && "This is the last page"}
        run={() => onChange(offset + limit)}
      />
    </div>
  );
}

interface PagedTableProps<R> {
  /** The route of the list, with its filters. */
  path: string;
  label: string;
  columns: readonly Column<R>[];
  idOf(row: R): string;
  onOpen?(row: R): void;
  empty: ReactNode;
  /** Shown above the table, except while the list is forbidden or has never had a row. */
  filters?: ReactNode;
  isFiltered?: boolean;
  pageSize?: number;
  everyMs?: number;
  main?: boolean;
}

/** A table of a list route. A change of the filters returns to the first page. */
export function PagedTable<R>(
  { path, empty, filters, isFiltered, pageSize: limit = 200, everyMs, ...table }: PagedTableProps<
    R
  >,
) {
  const [position, setPosition] = useState({ path, offset: 0 });
  const offset = position.path === path ? position.offset : 0;
  const page = useQuery<Listing<R>>(withQuery(path, { offset, limit }), everyMs);
  // The previous rows stay while the next ones load, so that typing in a filter does not flicker.
  const shown = useRef(page.value);
  if (page.status !== "loading") shown.current = page.value;
  const faults = faultsOf(page.error);
  const needsFilters = useRef(false);
  if (isFiltered || page.value?.total) needsFilters.current = true;
  return (
    <>
      {needsFilters.current && page.status !== "forbidden" && filters}
      {isFiltered && faults.length > 0
        ? (
          <Empty icon="search" title="The filter is not valid">
            {faults.map(describeFault).join("; ")}
          </Empty>
        )
        : (
          <Fetched of={{ ...page, value: shown.current }} what={table.label.toLowerCase()}>
            {({ items, total, offset: first }) =>
              total === 0 ? empty : (
                <>
                  <Table {...table} rows={items} />
                  <Pager
                    offset={first}
                    limit={limit}
                    total={total}
                    onChange={(offset) => setPosition({ path, offset })}
                  />
                </>
              )}
          </Fetched>
        )}
    </>
  );
}
