
# Runs new seeds of every campaign. It needs a pipeline schedule.
@NAME@-nightly:
  extends: .@NAME@
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
  timeout: 2h
  resource_group: @NAME@-nightly
  cache:
    key: @NAME@-nights
    paths: [$KNHK_STORE/nights/]
    when: always
  script:
    - cd "$KNHK_PROJECT"
    # The first seed follows the clock, so a job that has lost its cache still tries new seeds.
    - knhk nightly --for 15m --seed "$(date +%s)000" --junit "$CI_PROJECT_DIR/junit.xml"
  after_script:
    # `latest` is a link, so copy the folder behind it.
    - cp -r "$KNHK_STORE/nights/latest/." nightly-run
  artifacts:
    when: always
    paths: [nightly-run/]
    reports: { junit: junit.xml }
