# The secret BATUTA_PLAN_TOKEN is the token of a planner of the git source "fleet".
name: Plan clusters
on: pull_request
permissions:
  pull-requests: write
jobs:
  plan:
    runs-on: ubuntu-latest
    steps:
      - name: Install
        env:
          BATUTA_URL: https://downloads.example.org/batuta
        run: |
          mkdir bin
          curl -fsSL -o bin/batuta "$BATUTA_URL"
          chmod +x bin/batuta
          echo "$PWD/bin" >> "$GITHUB_PATH"
      # GITHUB_SHA is the result of the merge. The server fetches it, so the job needs no checkout.
      - name: Plan
        env:
          BATUTA_ENDPOINT: https://batuta.example.org
          BATUTA_TOKEN: ${{ secrets.BATUTA_PLAN_TOKEN }}
          GH_TOKEN: ${{ github.token }}
          PR: ${{ github.event.pull_request.html_url }}
        run: |
          status=0
          batuta ctl source plan fleet --ref "$GITHUB_SHA" -o markdown > comment.md || status=$?
          if [ -s comment.md ]; then
            gh pr comment "$PR" --body-file comment.md --edit-last --create-if-none
          fi
          # 1 means that there are changes, and 2 that the plan is refused or has failed.
          test "$status" -le 1
