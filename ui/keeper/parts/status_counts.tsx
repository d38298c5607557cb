// SPDX-License-Identifier: AGPL-3.0-or-later

/** Key figures above a list: how many of its items have each status. @module */

import { Grid, Stat } from "../../core/parts/card.tsx";
import { formatNumber } from "../../core/text/format.ts";
import { withQuery } from "../api/client.ts";
import type { Listing } from "../api/replies.ts";
import { useQuery } from "../api/session.ts";
import { labelOf, toneOf } from "./status.tsx";

interface CountProps {
  /** The page that lists the items of a status. */
  page: string;
  /** The API route that lists the items of a status. */
  routeOf(status: string): string;
}

function Count({ status, page, routeOf }: CountProps & { status: string }) {
  const total = useQuery<Listing<unknown>>(withQuery(routeOf(status), { limit: 1 })).value?.total;
  return (
    <Stat
      label={labelOf(status)}
      value={total === undefined ? "–" : formatNumber(total)}
      tone={total ? toneOf(status) : undefined}
      to={withQuery(page, { status })}
    />
  );
}

export function StatusCounts({ statuses, ...count }: CountProps & { statuses: readonly string[] }) {
  return (
    <Grid min={140}>
      {statuses.map((status) => <Count key={status} status={status} {...count} />)}
    </Grid>
  );
}
