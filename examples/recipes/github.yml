# Deploys main, and gives each pull request of this repository a preview. README.md has the settings.
name: deploy
on:
  push:
    branches: [main]
  pull_request:
    types: [opened, synchronize, reopened, closed]
permissions:
  contents: read
concurrency: deploy-${{ github.event.number }}

jobs:
  deploy:
    # A pull request from a fork is skipped, because it gets no secrets.
    if: github.event_name == 'push' || github.event.pull_request.head.repo.full_name == github.repository
    runs-on: ubuntu-24.04
    env:
      PREVIEW: pr-${{ github.event.number }}
    steps:
      - uses: actions/checkout@v7
        if: github.event.action != 'closed'
        with: {persist-credentials: false}

      # The keys stay outside the checkout, so that no build copies them.
      - name: Connect
        env:
          PLOYZ_KEY: ${{ secrets[github.event_name == 'push' && 'PLOYZ_PRODUCTION_KEY' || 'PLOYZ_PREVIEW_KEY'] }}
          SSH_KEY: ${{ secrets.SSH_KEY }}
          KNOWN_HOSTS: ${{ vars.KNOWN_HOSTS }}
          HOSTS: ${{ vars.PLOYZ_HOSTS }}
          RELEASE: ${{ vars.PLOYZ_RELEASE }}
        run: |
          curl -fsSL "$RELEASE/install.sh" | sh -s "$RELEASE"
          echo ~/.local/bin >>"$GITHUB_PATH"
          umask 077
          mkdir -p ~/.ssh
          printenv SSH_KEY >~/.ssh/id_ed25519
          printenv KNOWN_HOSTS >~/.ssh/known_hosts
          printenv PLOYZ_KEY >~/ci.conf
          printenv HOSTS | xargs ~/.local/bin/ployzctl context add prod --from ~/ci.conf
          ~/.local/bin/ployzctl context use prod

      # A release that cannot be rehearsed is deployed, because it may be the fix for a broken production.
      - name: Deploy
        if: github.event_name == 'push'
        run: |
          ployzctl --brief deploy --rehearse --accept-unrehearsed

      - name: Preview
        if: github.event_name == 'pull_request' && github.event.action != 'closed'
        env:
          LOGINS: ${{ secrets.PREVIEW_LOGINS }}
        run: |
          printenv LOGINS >~/logins
          ployzctl ns ls | grep -q "^$PREVIEW " ||
            ployzctl --brief branch shop "$PREVIEW" --host "shop.example.com=$PREVIEW.preview.example.com" \
              --replicas 1 --auth ~/logins --expire 7d --yes
          ployzctl --brief deploy --namespace "$PREVIEW"

      - name: Remove the preview
        if: github.event.action == 'closed'
        run: |
          ployzctl ns rm "$PREVIEW" --volumes --yes
