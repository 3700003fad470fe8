# The jobs of the harness. .gitlab-ci.yml includes this file.
.@NAME@:
  variables:
@VARIABLES@
@MACHINE@
    - if [ -n "$COMPOSE_FILE" ]; then docker compose pull --ignore-buildable --ignore-pull-failures; fi
    - for image in $KNHK_IMAGES; do docker pull "$image"; done
    - python -m pip install "${KNHK_SOURCE:?fill it in at the top of this file}" $KNHK_PACKAGES
    - if [ -n "$KNHK_TOOLS" ]; then python -P -c "import faults.toxiproxy as t; print(t.install_command())" | bash; fi
    # Install or build here the programs that your nodes run.

# Tests each commit with the known bugs, the campaigns, and each test file that mentions knhk.
@NAME@:
  extends: .@NAME@
  rules:
    - if: $CI_PIPELINE_SOURCE == "push"
  # A known bug on real nodes can take three minutes.
  timeout: 2h
  script:
    - cd "$KNHK_PROJECT"
    - |
      @PYTEST@ --junitxml="$CI_PROJECT_DIR/junit.xml" $(git grep -l knhk -- '*test_*.py' '*_test.py')
@SWEEP@
  artifacts:
    when: on_failure
    paths: [$KNHK_STORE/]
    reports: { junit: junit.xml }
@NIGHTLY@
