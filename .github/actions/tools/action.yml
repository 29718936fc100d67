name: Tools
description: Installs Node and the servers that the lanes start. The runner's user cannot let .ci/run install them.
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v7
      with: { node-version: 26, cache: npm }
    - uses: actions/setup-java@v5
      with: { distribution: temurin, java-version: 25 }
    - uses: mamba-org/setup-micromamba@v3
    - shell: bash
      run: |
        sudo apt-get update
        sudo apt-get install -y --no-install-recommends strace postgresql pgbouncer redis-server maven openssl
        # Ubuntu's Maven is older than 3.10, so it only downloads the newer one.
        mvn -q -B dependency:unpack -Dartifact=org.apache.maven:apache-maven:3.10.3:tar.gz:bin \
          -DoutputDirectory="$RUNNER_TEMP" -DmarkersDirectory="$RUNNER_TEMP/markers"
        echo "$RUNNER_TEMP/apache-maven-3.10.3/bin" >>"$GITHUB_PATH"
        # Ubuntu's Chromium is a snap, and the runner has Chrome.
        echo "CHROMIUM=$(command -v google-chrome)" >>"$GITHUB_ENV"
