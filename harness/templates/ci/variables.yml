  # Paths begin at the root of the repository. Run `knhk init` again to add the project's new requirements.
  KNHK_PROJECT: @KNHK_PROJECT@
  KNHK_STORE: @KNHK_STORE@
  # The harness is not on PyPI, so do not install it by its name. Name git+https://HOST/REPOSITORY@COMMIT, or a wheel.
  KNHK_SOURCE: @KNHK_SOURCE@
  # What pip installs beside it, such as the libraries of your client.
  KNHK_PACKAGES: @KNHK_PACKAGES@
  # The harness pulls no image, so the job does. For a private registry, add `docker login`.
  COMPOSE_FILE: @COMPOSE_FILE@
  KNHK_IMAGES: @KNHK_IMAGES@
  # Toxiproxy is built if this names it.
  KNHK_TOOLS: @KNHK_TOOLS@
