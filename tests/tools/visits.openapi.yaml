openapi: 3.0.3
info: {title: visits, version: "1"}
paths:
  /visits:
    get:
      responses:
        "200":
          description: The number of this visit.
          content:
            application/json:
              schema: {type: object, required: [visits], properties: {visits: {type: integer, minimum: 1}}}
