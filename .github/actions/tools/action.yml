name: Tools
description: Installs Node and the servers that the lanes start. The runner's user cannot let .ci/run install them.
inputs:
  node:
    description: The major version of Node
    required: true
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v7
      with:
        node-version: ${{ inputs.node }}
        cache: npm
    - uses: actions/setup-java@v5
      with: { distribution: temurin, java-version: 17 }
    - uses: mamba-org/setup-micromamba@v3
    - shell: bash
      run: |
        sudo apt-get update
        sudo apt-get install -y --no-install-recommends strace postgresql pgbouncer redis-server maven openssl
        # Ubuntu's Chromium is a snap, and the runner has Chrome.
        echo "CHROMIUM=$(command -v google-chrome)" >>"$GITHUB_ENV"
